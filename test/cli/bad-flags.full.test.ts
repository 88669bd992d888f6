/** A wrong option or address must cause an error message that names it, and the right exit status. */
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { catenary } from './run-catenary.ts'

const FAILURE = 1
const USAGE_ERROR = 2
/** A valid entry of `--members`: id=host:peerPort:clientPort. */
const MEMBER = 'coordinator-1=127.0.0.1:1:2'

const root = mkdtempSync(join(tmpdir(), 'catenary-flags-'))
afterAll(() => rmSync(root, { recursive: true, force: true }))

/** In the commands below, this word stands for a data directory that does not exist yet. */
const DIRECTORY = 'DIRECTORY'
// The bare commands lack the option that names the coordinators. `server` and `coordinator` are complete.
const bareServer = ['server', '--id', 'n1', '--data', DIRECTORY]
const server = [...bareServer, '--coordinator', '127.0.0.1:1']
const bareCoordinator = ['coordinator', '--id', 'coordinator-1', '--data', DIRECTORY]
const coordinator = [...bareCoordinator, '--members', MEMBER]

async function run(args: readonly string[]) {
  const directory = join(mkdtempSync(join(root, 'case-')), 'data')
  const result = await catenary(args.map((word) => (word === DIRECTORY ? directory : word)))
  return { ...result, hasCreatedDirectory: existsSync(directory) }
}

/** The default of `status` is `USAGE_ERROR`. */
const BAD_COMMANDS: readonly { args: readonly string[]; error: RegExp; status?: number }[] = [
  { args: ['serve'], error: /Did you mean server/ },
  { args: ['server', '--id', 'n1'], error: /Missing required argument.*data/ },
  { args: [...server, '--speed', '9'], error: /Unknown argument.*speed/ },
  { args: [...server, '--port', 'abc'], error: /--port: .*0 to 65535/ },
  {
    args: ['sim', '--seed', '1', '--profile', 'slots', '--chains', '1'],
    error: /--chains cannot be combined with --profile/,
  },
  { args: ['sim', '--seeds', '1', '--out', DIRECTORY], error: /--out is for a single run/ },
  { args: [...server, '--port', '70000'], error: /--port: .*0 to 65535; not 70000/ },
  { args: [...server, '--http-port', '-1'], error: /--http-port: .*0 to 65535; not -1/ },
  { args: [...server, '--session-timeout', '0'], error: /--session-timeout: .*from 100/ },
  { args: ['settings', '--script-work', 'many'], error: /--script-work: .*not a number/ },
  { args: ['settings', '--script-work', '1000000.5'], error: /--script-work: use a whole number/ },
  { args: ['settings', '--silence-timeout', '50'], error: /--silence-timeout: .*from 300/ },
  { args: [...server, '--session-timeout', 'soon'], error: /--session-timeout: .*not a number/ },
  { args: [...server, '--transport', 'pigeons'], error: /transport "pigeons": .*tcp.*nats:/ },
  { args: [...server, '--log-level', 'loud'], error: /log-level.*loud/s },
  { args: [...server, '--cluster', 'a b'], error: /cluster name "a b": .*letters/ },
  { args: ['server', '--id', 'n 1', '--data', DIRECTORY], error: /node name "n 1": .*letters/ },
  { args: [...bareServer, '--coordinator', '127.0.0.1:99999'], error: /127\.0\.0\.1:99999/ },
  { args: [...bareServer, '--coordinator', ''], error: /no coordinator is named/ },
  {
    args: [...bareCoordinator, '--members', 'nonsense'],
    error: /"nonsense" is not id=host:peerPort:clientPort/,
  },
  {
    args: [...bareCoordinator, '--members', 'coordinator-1=127.0.0.1:99999:2'],
    error: /127\.0\.0\.1:99999/,
    status: FAILURE,
  },
  { args: [...coordinator, '--chains', '0'], error: /--chains: .*1 to 16384; not 0/ },
  { args: [...coordinator, '--chains', '1e9'], error: /--chains: .*1 to 16384/ },
  { args: [...coordinator, '--replicas', '1.5'], error: /--replicas: .*not 1\.5/ },
  { args: [...coordinator, '--durability', 'maybe'], error: /durability.*maybe/s },
  { args: [...coordinator, '--jute-max-buffer', '16777217'], error: /--jute-max-buffer: .*16777216/ },
  { args: ['demo', '--cities', 'many'], error: /--cities: .*not a number/ },
]

for (const { args, error, status = USAGE_ERROR } of BAD_COMMANDS) {
  test(`\`${args.join(' ')}\` is refused without a stack trace, and creates nothing`, async () => {
    const result = await run(args)
    expect(result.stderr).toMatch(error)
    expect(result.stderr).not.toMatch(/^ +at /m)
    expect(result).toMatchObject({ status, hasCreatedDirectory: false })
  })
}

test.each([
  { id: 'coordinator-2', members: MEMBER, error: /must include "coordinator-2" itself/ },
  { id: 'coordinator-1', members: '', error: /must include "coordinator-1" itself/ },
  { id: 'one', members: 'one=127.0.0.1:1:2', error: /"one": its id must end in a number/ },
  { id: 'coordinator-1', members: `${MEMBER},x-1=127.0.0.1:3:4`, error: /same number/ },
])('the coordinator $id refuses the inconsistent --members $members', async ({ id, members, error }) => {
  const result = await run(['coordinator', '--id', id, '--data', DIRECTORY, '--members', members])
  expect(result.stderr).toMatch(error)
  expect(result.status).toBe(FAILURE)
})
