services:
  router:
    image: router
    privileged: true
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro
      - /srv/certificates:/certificates:ro
