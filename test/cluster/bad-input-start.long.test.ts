/** Tests that a process refuses to start on a wrong port, address or directory, and says why. */
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { findFreePorts } from '../../server/node/process/free-ports.ts'
import { catenary } from '../cli/run-catenary.ts'
import { startTestCluster, type TestCluster } from '../support/cluster.ts'

const root = mkdtempSync(join(tmpdir(), 'catenary-start-'))
let directoryCount = 0
const freshDirectory = () => join(root, `fresh-${++directoryCount}`)
/** A value of `--members`, with the peer port 1 and the client port 2. No coordinator gets to open them. */
const UNUSED_MEMBER_LIST = 'coordinator-1=127.0.0.1:1:2'
/** This address is reserved for documentation (RFC 5737), so it is never one of this machine. */
const FOREIGN_HOST = '192.0.2.1'

afterAll(() => rmSync(root, { recursive: true, force: true }))

function copyWithOtherClusterId(directory: string): string {
  const copy = freshDirectory()
  cpSync(directory, copy, { recursive: true })
  const identity = JSON.parse(readFileSync(join(copy, 'identity.json'), 'utf8')) as object
  // The old checksum is left out. With it, the edited file would count as damaged.
  writeFileSync(
    join(copy, 'identity.json'),
    JSON.stringify({ ...identity, clusterId: 'another one', checksum: undefined }),
  )
  return copy
}

function directoryWithFile(name: string, content: string): string {
  const directory = freshDirectory()
  mkdirSync(directory)
  writeFileSync(join(directory, name), content)
  return directory
}

describe('ports and directories', () => {
  let testCluster: TestCluster
  let portHolder: Server
  let takenPort = 0

  beforeAll(async () => {
    testCluster = await startTestCluster({ coordinators: 1, servers: 2, replication: 2 })
    portHolder = createServer()
    await new Promise<void>((resolve) => portHolder.listen(0, '127.0.0.1', resolve))
    takenPort = (portHolder.address() as { port: number }).port
  })
  afterAll(async () => {
    portHolder.close()
    await testCluster.close({ failed: false })
  })

  type Options = Record<string, string>
  const toFlags = (options: Options) =>
    Object.entries(options).flatMap(([name, value]) => [`--${name}`, value])
  /** Runs a server n9, whose options are valid apart from `overrides`, until it ends. */
  const runServer = (overrides: Options) => {
    const coordinator = testCluster.cluster.coordinatorAddresses.join(',')
    const valid = { id: 'n9', data: freshDirectory(), port: '0', 'http-port': '0', coordinator }
    return catenary(['server', ...toFlags({ ...valid, ...overrides })])
  }
  /** Runs a coordinator until it ends. By default it gets a new directory. */
  const runCoordinator = (options: Options, ...flags: string[]) => {
    const defaults = { id: 'coordinator-1', data: freshDirectory() }
    return catenary(['coordinator', ...toFlags({ ...defaults, ...options }), ...flags])
  }

  test('a port in use gives status 1, and one line that names it', async () => {
    const [free = 0, otherFree = 0] = await findFreePorts(2)
    const runCoordinatorOn = (ports: { peer: number; client: number; http: number }) =>
      runCoordinator({
        'http-port': `${ports.http}`,
        members: `coordinator-1=127.0.0.1:${ports.peer}:${ports.client}`,
      })
    const attempts = {
      'native port of a server': () => runServer({ port: `${takenPort}` }),
      'HTTP port of a server': () => runServer({ 'http-port': `${takenPort}` }),
      'peer port of a coordinator': () => runCoordinatorOn({ peer: takenPort, client: free, http: 0 }),
      'client port of a coordinator': () => runCoordinatorOn({ peer: free, client: takenPort, http: 0 }),
      'HTTP port of a coordinator': () =>
        runCoordinatorOn({ peer: free, client: otherFree, http: takenPort }),
    }
    const expectedLine = new RegExp(`^catenary: port ${takenPort} of 127\\.0\\.0\\.1 is in use: .*\n$`)
    for (const [name, attempt] of Object.entries(attempts)) {
      const { status, stderr } = await attempt()
      expect(stderr, name).toMatch(expectedLine)
      expect(status, name).toBe(1)
    }
    expect(await testCluster.cluster.isWhole(2), 'the chain still has its two members').toBe(true)
  })

  test('an address of another machine gives status 1, and one line that names it', async () => {
    // Without `--insecure`, the address would be refused earlier, as in the next test.
    const members = `coordinator-1=${FOREIGN_HOST}:1:2`
    const { status, stderr } = await runCoordinator({ members }, '--insecure')
    expect(stderr).toMatch(/^catenary: .*192\.0\.2\.1.*\n$/)
    expect(status).toBe(1)
  })

  test('a public address without authentication is a usage error, with status 2', async () => {
    const { status, stderr } = await runServer({ host: FOREIGN_HOST })
    expect(stderr).toMatch(/^--host 192\.0\.2\.1: .*--secret-file FILE.*--insecure/)
    expect(status).toBe(2)
  })

  test('a process refuses a data directory that it cannot or must not use, with status 1', async () => {
    const { directory } = testCluster.cluster.options
    // n1 and the coordinator keep running. n2 is stopped, so that its directory is not locked.
    expect(await testCluster.cluster.process('n2').stop()).toBe(0)
    const otherClusterDirectory = copyWithOtherClusterId(join(directory, 'n2'))
    const notEmpty = directoryWithFile('thesis.txt', 'all but finished')
    const file = join(notEmpty, 'thesis.txt')
    const damaged = directoryWithFile('identity.json', '{"format":1,')

    // Each row has the options of a server, and the one line with which it refuses to start.
    const attempts: readonly (readonly [Options, RegExp])[] = [
      [{ id: 'n1', data: join(directory, 'n1') }, /n1 is in use by process \d+ of .*\. Stop that process/],
      [{ id: 'n9', data: join(directory, 'n2') }, /n2 belongs to server "n2", not to server "n9"/],
      [
        { id: 'n2', data: otherClusterDirectory },
        /holds data of cluster "another one", but the coordinator serves cluster ".*keep this directory/,
      ],
      [{ data: join(directory, 'coordinator-1') }, /coordinator-1 is in use by process \d+/],
      [{ data: notEmpty }, /is not empty \(thesis\.txt\).*name another directory/],
      [{ data: file }, /thesis\.txt" cannot be used: .*Name a directory/],
      [{ data: join(file, 'below') }, /below" cannot be used: ENOTDIR.*Name a directory/],
      [{ data: '' }, /data directory "" cannot be used/],
      [{ data: damaged }, /identity\.json is damaged.*Keep the directory/],
    ]
    for (const [options, expectedError] of attempts) {
      const { status, stderr } = await runServer(options)
      expect(stderr).toMatch(expectedError)
      expect(stderr.trimEnd().split('\n')).toHaveLength(1)
      expect(status).toBe(1)
    }

    // A coordinator refuses the directory of a server, too.
    const refusal = await runCoordinator({ data: join(directory, 'n2'), members: UNUSED_MEMBER_LIST })
    expect(refusal.stderr).toMatch(/n2 belongs to server "n2", not to coordinator "coordinator-1"/)
    expect(refusal.status).toBe(1)

    // The refused processes have left n2's directory intact.
    testCluster.cluster.process('n2').start()
    await testCluster.cluster.untilWhole({ members: 2 })
  })
})
