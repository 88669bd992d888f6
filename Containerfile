# One image for nodes and all commands:
#   docker build -t catenary -f Containerfile .
#   docker run --rm catenary --help
FROM node:26-slim AS build
WORKDIR /catenary
# This layer is only made again when the dependencies change. Their native parts come as they are, without scripts.
COPY package.json package-lock.json ./
COPY client/package.json client/
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY . .
RUN npm run build && npm prune --omit=dev --ignore-scripts --no-audit --no-fund

FROM node:26-slim
RUN apt-get update && apt-get install -y --no-install-recommends tini && rm -rf /var/lib/apt/lists/*
WORKDIR /catenary
COPY --from=build /catenary/package.json /catenary/LICENSE /catenary/NOTICE ./
COPY --from=build /catenary/node_modules ./node_modules
COPY --from=build /catenary/dist ./dist
# A new volume takes over the owner of the folder where it is mounted.
RUN mkdir /data /join && chown node:node /data /join && chmod 700 /data /join
RUN chmod +x dist/cli/main.js && ln -s /catenary/dist/cli/main.js /usr/local/bin/catenary
USER node
VOLUME /data
# tini passes signals on, and reaps the processes that probes and commands leave behind.
# The flags are those of server/node/process/memory-flags.ts, for shorter pauses.
ENTRYPOINT ["tini", "--", "node", "--max-semi-space-size=8", "--no-allocation-site-pretenuring", "--no-parallel-scavenge", "dist/cli/main.js"]
