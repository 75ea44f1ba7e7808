services:
  invoices:
    image: invoices:${TAG}
    expose: [7000]
