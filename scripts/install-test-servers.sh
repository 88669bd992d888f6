#!/usr/bin/env bash
# Installs the servers, clients and browser of other projects that the tests talk to, from Debian's packages.
set -euo pipefail

# Each line has what to look for (a command, a file or a Python module), and the package that provides it.
PEERS=(
  command:nats-server:nats-server
  command:etcd:etcd-server
  command:redis-server:redis-server
  file:/usr/share/java/zookeeper.jar:zookeeper
  file:/usr/share/java/slf4j-simple.jar:libslf4j-java
  command:java:default-jre-headless
)
OTHERS=(
  command:redis-cli:redis-tools
  command:chromium:chromium
  command:openssl:openssl
  module:kazoo:python3-kazoo
  module:redis:python3-redis
  command:curl:curl
  module:pytest:python3-pytest
  module:mock:python3-mock
  module:objgraph:python3-objgraph
)
LONG=(
  command:patroni:patroni
  command:pg_createcluster:postgresql
  command:javac:default-jdk-headless
  file:/usr/share/java/curator-recipes.jar:libcurator-recipes-java
  command:promtool:prometheus
  command:go:golang-go
  command:podman:podman
  command:podman-compose:podman-compose
  command:runc:runc
  command:tini:tini
  command:systemd-analyze:systemd
  command:iptables:iptables
  command:debootstrap:debootstrap
  file:/usr/lib/podman/netavark:netavark
  file:/usr/lib/podman/aardvark-dns:aardvark-dns
  command:ip:iproute2
  command:mkfs.ext4:e2fsprogs
  command:faketime:faketime
  command:tcpdump:tcpdump
  command:haproxy:haproxy
  module:django_redis:python3-django-redis
  module:limits:python3-limits
  module:dogpile.cache:python3-dogpile.cache
  module:cacheops:python3-django-cacheops
  file:/usr/share/doc/ruby-redis:ruby-redis
  command:ruby:ruby
  command:php:php-cli
  file:/usr/share/doc/php-redis:php-redis
  file:/usr/share/php/Symfony/Component/Cache/autoload.php:php-symfony-cache
)

usage() {
  cat <<'HELP'
Usage: scripts/install-test-servers.sh [--peers | --long] [--check] [--help]

Installs what `npm run test:full` and `catenary compare` talk to and npm does not bring. `npm test` needs none of it.
The peers of the comparison:
  nats-server     the broker that the nats transport's tests start and stop, too
  etcd-server     etcd
  redis-server    Redis
  zookeeper       Apache ZooKeeper, with a logger (libslf4j-java) and Java (default-jre-headless)
and, for other tests:
  redis-tools     redis-cli, for the tests of the redis listener
  curl            runs the examples of docs/using/HTTP.md
  chromium        a browser, for the tests of the pages that we write
  openssl         makes the certificates for the tests of TLS
  python3-kazoo   a ZooKeeper client, for the tests of the zookeeper listener; with python3-pytest, python3-mock and
                  python3-objgraph for the suite that it ships (scripts/kazoo-suite.py)
  python3-redis   a client of Redis Cluster, for the tests of the redis listener

The packages of Debian 12 are old: their Redis has no WAITAOF, and their nats-server cannot sync every write. The
comparison takes the first etcd, nats-server, redis-server or valkey-server on the PATH, and the ZooKeeper in
ZOOKEEPER_CLASSPATH. `micromamba create -p DIR -c conda-forge redis-server` installs a recent Redis in DIR/bin.

What is already there is skipped. Nothing is started, now or at the next boot: tests and comparison start their own.
Needs a Debian or Ubuntu system and the right to install packages (root, or sudo).

  --peers     only the peers of the comparison
  --long      also what `npm run test:long` needs: PostgreSQL and Patroni, Apache Curator and a Java compiler, promtool,
              Go for the labs, podman, tini, systemd-analyze, tcpdump, HAProxy, faketime, the tools for network namespaces and disk images, and
              applications in PHP, Python and Ruby
  --check     install nothing: name what is missing, and fail if anything is
  --help      show this
HELP
}

check=false
wanted=("${PEERS[@]}" "${OTHERS[@]}")
for argument in "$@"; do
  case "$argument" in
    --help | -h) usage; exit 0 ;;
    --check) check=true ;;
    --peers) wanted=("${PEERS[@]}") ;;
    --long) wanted+=("${LONG[@]}") ;;
    *) echo "unknown argument: $argument" >&2; usage >&2; exit 2 ;;
  esac
done

is_there() {
  case "$1" in
    # Debian puts servers into /usr/sbin, which is not in every user's PATH.
    command) PATH="$PATH:/usr/sbin:/usr/local/sbin" command -v "$2" >/dev/null 2>&1 ;;
    file) [ -e "$2" ] ;;
    # Debian's modules belong to Debian's python, which need not be the first in PATH.
    module) /usr/bin/python3 -c "import importlib.util as u; assert u.find_spec('$2')" >/dev/null 2>&1 ;;
  esac
}

missing=()
for item in "${wanted[@]}"; do
  IFS=: read -r kind name package <<<"$item"
  is_there "$kind" "$name" || missing+=("$package")
done

if [ "${#missing[@]}" -eq 0 ]; then
  echo 'all programs that the tests need are installed'
  exit 0
fi

echo "missing: ${missing[*]}"
if $check; then
  options=${*/--check/}
  echo "On Debian or Ubuntu, this installs them: scripts/install-test-servers.sh $options" >&2
  exit 1
fi

as_root=()
if [ "$(id -u)" -ne 0 ]; then as_root=(sudo); fi
export DEBIAN_FRONTEND=noninteractive
echo 'running: apt-get update'
"${as_root[@]}" apt-get update -qq
# Keep the packages from starting their servers, which would occupy ports. The tests start their own.
policy=/usr/sbin/policy-rc.d
if [ ! -e "$policy" ]; then
  trap '"${as_root[@]}" rm -f "$policy"' EXIT
  printf '#!/bin/sh\nexit 101\n' | "${as_root[@]}" tee "$policy" >/dev/null
  "${as_root[@]}" chmod +x "$policy"
fi
echo "running: apt-get install ${missing[*]}"
"${as_root[@]}" apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
for package in "${missing[@]}"; do
  case "$package" in
    nats-server | redis-server | postgresql | patroni | haproxy) service=$package ;;
    etcd-server) service=etcd ;;
    *) continue ;;
  esac
  # Skip this without systemd, as in a container, because nothing starts at boot there.
  "${as_root[@]}" systemctl disable "$service" >/dev/null 2>&1 || true
done
echo "installed: ${missing[*]}"
