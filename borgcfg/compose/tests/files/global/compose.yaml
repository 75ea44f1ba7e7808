services:
  collector:
    image: collector
    network_mode: host
    restart: always
    deploy:
      mode: global
