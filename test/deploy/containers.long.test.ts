/** Runs deploy/compose.yaml as it is, with podman: it builds the image, and the cluster serves. */
import { execFile, spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'

const run = promisify(execFile)
const ROOT = join(import.meta.dirname, '../..')
const BASE_IMAGE = 'docker.io/library/node:26-slim'
const TIMEOUT_MS = 1_800_000
const POLL_OPTIONS = { timeout: 300_000, interval: 2000 }

const missingPrograms = ['podman', 'podman-compose'].filter(
  (name) => spawnSync(name, ['--version']).error !== undefined,
)
if (missingPrograms.length > 0)
  console.warn(
    'the compose file is not tested, because programs are missing: apt-get install',
    ...missingPrograms,
  )

/** Podman's configuration. Its process limits are low enough to be set without root on the host. */
const PODMAN_CONFIG = `
[engine]
runtime = "runc"
[network]
network_backend = "netavark"
[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
`

const folder = mkdtempSync(join(tmpdir(), 'catenary-containers-'))
const env = { ...process.env, CONTAINERS_CONF: join(folder, 'containers.conf'), CATENARY_NOFILE: '4096' }
const options = { cwd: ROOT, env, maxBuffer: 2 ** 28 }
const podman = async (...words: string[]) => (await run('podman', words, options)).stdout
const compose = (...words: string[]) =>
  run('podman-compose', ['-p', 'catenary-test', '-f', 'deploy/compose.yaml', ...words], options)
/** The containers of the nodes n1 and n2, as podman-compose names them. */
const N1 = 'catenary-test_n1_1'
const N2 = 'catenary-test_n2_1'
const catenaryIn = (container: string, ...words: string[]) => podman('exec', container, 'catenary', ...words)

beforeAll(async () => {
  writeFileSync(env.CONTAINERS_CONF, PODMAN_CONFIG)
  if (missingPrograms.length > 0) return
  const findLocally = () => podman('image', 'exists', BASE_IMAGE)
  const pull = () => podman('pull', '--quiet', BASE_IMAGE)
  const buildLocally = () => run('test/deploy/base-image.sh', [BASE_IMAGE], options)
  await findLocally().catch(pull).catch(buildLocally)
  // Mount the host's certificates, because npm in the container may need them to reach its registry.
  const certificates = ['--volume', '/etc/ssl/certs:/etc/ssl/certs:ro']
  const trust = ['--env', 'NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt']
  const buildFlags = ['--network', 'host', ...certificates, ...trust]
  await podman('build', ...buildFlags, '--tag', 'catenary', '--file', 'Containerfile', '.')
}, TIMEOUT_MS)

afterAll(async () => {
  if (missingPrograms.length === 0) await compose('down', '--volumes')
  rmSync(folder, { recursive: true, force: true })
}, TIMEOUT_MS)

test.skipIf(missingPrograms.length > 0)(
  'the compose file starts three nodes without root, which survive a crash, a restart of all and a lost disk',
  async () => {
    // The cluster is founded, and forms a chain of three. A node runs as the user 1000, and not as root.
    await compose('run', '--rm', '-T', 'n1', 'node', 'init', '--host=n1')
    await compose('up', '--detach')
    const untilHealthy = () => vi.waitFor(() => catenaryIn(N1, 'health'), POLL_OPTIONS)
    await untilHealthy()
    expect(await catenaryIn(N1, 'status')).toMatch(/epoch \d+: n\d -> n\d -> n\d\n/)
    expect(await podman('exec', N1, 'id', '--user')).toBe('1000\n')
    await catenaryIn(N1, 'put', 'greeting', 'hello')

    // n2 dies, and the others keep serving.
    await podman('kill', N2)
    expect(await catenaryIn(N1, 'get', 'greeting')).toBe('hello')
    await catenaryIn(N1, 'put', 'greeting', 'good day')

    // All nodes restart from their volumes.
    await compose('down')
    await compose('up', '--detach')
    await untilHealthy()
    expect(await catenaryIn(N1, 'get', 'greeting')).toBe('good day')

    // n1, which has founded the cluster, loses its disk. It must not found a second cluster, but ask for a
    // token with which to join. It is stopped first, because a running node can write a file during the
    // deletion, and then rightly refuses to start on what is left.
    const volume = await podman(
      'inspect',
      '--format={{range .Mounts}}{{if eq .Destination "/data"}}{{.Source}}{{end}}{{end}}',
      N1,
    )
    await podman('stop', '--time=0', N1)
    expect(volume.trim()).toMatch(/^\/.*\/_data$/)
    await run('find', [volume.trim(), '-mindepth', '1', '-delete'], options)
    await podman('start', N1)
    const logs = async () => (await run('podman', ['logs', N1], options)).stderr
    await vi.waitFor(async () => expect(await logs()).toContain('no token was given'), POLL_OPTIONS)
    expect(await catenaryIn(N2, 'get', 'greeting')).toBe('good day')
  },
  TIMEOUT_MS,
)
