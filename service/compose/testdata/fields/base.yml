services:
  base:
    image: base:1
