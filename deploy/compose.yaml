# Three nodes on one machine, in the image that Containerfile makes:
#   docker compose -f deploy/compose.yaml run --rm n1 node init --host=n1    (once: it founds the cluster)
#   docker compose -f deploy/compose.yaml up -d
#   docker compose -f deploy/compose.yaml exec n1 catenary health
#   docker compose -f deploy/compose.yaml exec n1 catenary user add ann write:users/
# This is for a trial. In production, each node belongs on a machine of its own.
name: catenary

x-node: &node
  image: catenary
  build:
    context: ..
    dockerfile: Containerfile
  environment:
    CATENARY_DATA: /data
    # These two are for the commands that you run inside a container.
    CATENARY_URL: catenarys://n1,n2,n3
    CATENARY_SECRET_FILE: /data/cluster.secret
  # The check does not ask /syncedz: after a restart of all nodes, n1 is not ready until n2 runs, which waits for n1.
  healthcheck:
    test: >-
      node -e 'fetch("http://" + os.hostname() + ":8001/healthz").then((r) => process.exit(r.ok ? 0 : 1), () => process.exit(1))'
    interval: 5s
    start_period: 20s
  restart: on-failure
  stop_grace_period: 60s
  ulimits:
    nofile: ${CATENARY_NOFILE:-65536}
    nproc: 4096

# n1 keeps a token in the volume `join`, where the others read it. They start one after another, because nodes get
# their names in the order in which they join.
services:
  n1:
    <<: *node
    hostname: n1
    command: [node, --host=n1, --token-file=/join/token]
    volumes: [n1:/data, join:/join]
  n2:
    <<: *node
    hostname: n2
    command: [node, --host=n2, --join-file=/join/token]
    volumes: [n2:/data, join:/join:ro]
    depends_on:
      n1:
        condition: service_healthy
  n3:
    <<: *node
    hostname: n3
    command: [node, --host=n3, --join-file=/join/token]
    volumes: [n3:/data, join:/join:ro]
    depends_on:
      n2:
        condition: service_healthy

volumes:
  join:
  n1:
  n2:
  n3:
