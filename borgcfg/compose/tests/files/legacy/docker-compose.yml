version: "2"
services:
  Web_App:
    image: blog
    links: ["db:mysql"]
    cpu_shares: 512
  db:
    image: mysql:5.7
    container_name: blog_db
    expose: ["3306"]
    networks:
      default: { aliases: [database] }
