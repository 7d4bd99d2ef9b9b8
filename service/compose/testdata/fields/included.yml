services:
  included:
    image: included:${TAG:-none}
    env_file: sub.env
