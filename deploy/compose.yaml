# Three coordinators and four data servers (one of them a spare) on one machine, in the image that Containerfile makes:
#   docker compose -f deploy/compose.yaml up -d
#   docker compose -f deploy/compose.yaml exec n1 node dist/cli/main.js status
#   docker compose -f deploy/compose.yaml exec n1 node dist/cli/main.js user add ann write:users/
# For trying it out. In production, each process belongs on a machine, or at least a disk, of its own.
name: catenary

x-process: &process
  image: catenary
  build: &build
    context: ..
    dockerfile: Containerfile
  restart: on-failure
  stop_grace_period: 60s
  ulimits:
    nofile: ${CATENARY_NOFILE:-65536}
    nproc: 4096
  depends_on:
    secret:
      condition: service_completed_successfully
  environment:
    # For the commands that are run inside of the containers, too.
    CATENARY_SECRET_FILE: /secret/cluster.secret
    CATENARY_COORDINATOR: coordinator-1:2181,coordinator-2:2181,coordinator-3:2181
    CATENARY_SERVERS: n1:7001,n2:7001,n3:7001,n4:7001

x-coordinator: &coordinator
  <<: *process
  entrypoint:
    - node
    - --max-semi-space-size=8
    - --heap-growing-percent=70
    - dist/cli/main.js
    - coordinator
    - run
    - --members=coordinator-1=coordinator-1:2881:2181,coordinator-2=coordinator-2:2881:2181,coordinator-3=coordinator-3:2881:2181
    - --http-port=9001
    - --data=/data
  healthcheck:
    test: >-
      node -e 'fetch("http://" + os.hostname() + ":9001/readyz").then((r) => process.exit(r.ok ? 0 : 1), () => process.exit(1))'
    interval: 5s
    start_period: 20s

x-server: &server
  <<: *process
  entrypoint:
    - node
    - --max-semi-space-size=8
    - --no-allocation-site-pretenuring
    - --no-parallel-scavenge
    - dist/cli/main.js
    - server
    - --port=7001
    - --http-port=8001
    - --data=/data
  healthcheck:
    test: >-
      node -e 'fetch("http://" + os.hostname() + ":8001/readyz").then((r) => process.exit(r.ok ? 0 : 1), () => process.exit(1))'
    interval: 5s
    start_period: 20s

services:
  # Makes the secret that all processes share; then it ends.
  secret:
    image: catenary
    build: *build
    entrypoint:
      - sh
      - -c
      - test -s /secret/cluster.secret || (umask 077 && node dist/cli/main.js secret > /secret/cluster.secret)
    volumes: [secret:/secret]

  coordinator-1:
    <<: *coordinator
    hostname: coordinator-1
    command: [--id=coordinator-1]
    volumes: [secret:/secret:ro, coordinator-1:/data]
  coordinator-2:
    <<: *coordinator
    hostname: coordinator-2
    command: [--id=coordinator-2]
    volumes: [secret:/secret:ro, coordinator-2:/data]
  coordinator-3:
    <<: *coordinator
    hostname: coordinator-3
    command: [--id=coordinator-3]
    volumes: [secret:/secret:ro, coordinator-3:/data]

  n1:
    <<: *server
    hostname: n1
    command: [--id=n1, --host=n1]
    volumes: [secret:/secret:ro, n1:/data]
  n2:
    <<: *server
    hostname: n2
    command: [--id=n2, --host=n2]
    volumes: [secret:/secret:ro, n2:/data]
  n3:
    <<: *server
    hostname: n3
    command: [--id=n3, --host=n3]
    volumes: [secret:/secret:ro, n3:/data]
  n4:
    <<: *server
    hostname: n4
    command: [--id=n4, --host=n4]
    volumes: [secret:/secret:ro, n4:/data]

volumes:
  secret:
  coordinator-1:
  coordinator-2:
  coordinator-3:
  n1:
  n2:
  n3:
  n4:
