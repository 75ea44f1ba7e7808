services:
  web:
    image: web
    build: .
    command: [serve, --reload]
    environment: [MODE=development, DEBUG=1, LANG=C]
    volumes: ["./uploads:/uploads"]
