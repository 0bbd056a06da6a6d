# A list store behind two gateways, with a planted bug in the sequencer. Set FIXED=1 in the environment to fix it.
name: lists

x-app: &app
  image: python:3-slim
  user: nobody
  working_dir: /var/tmp
  volumes: [./lists.py:/lists.py:ro]

services:
  gateway:
    <<: *app
    command: python3 /lists.py gateway
    scale: 2
    ports: ["7000"]
    depends_on: [sequencer, store]

  sequencer:
    <<: *app
    command: python3 /lists.py sequencer
    environment: [FIXED]

  store:
    <<: *app
    command: python3 /lists.py store
