/** Tests failures of the third-party stores that we compare with. A write's answer is null on success. */
import { chmod, mkdir, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { delimiter, join } from 'node:path'
import { afterEach, expect, test, vi } from 'vitest'
import { openLoadTarget } from '../../../workbench/compare/load/open-target.ts'
import type { LoadTarget, SingleRequestLoadOperation } from '../../../workbench/compare/load/target.ts'
import type {
  RunningSystemUnderTest,
  SystemUnderTestOptions,
} from '../../../workbench/compare/systems/system.ts'
import { ThirdPartyServerProcess } from '../../../workbench/compare/systems/third-party-server-process.ts'
import {
  bytes,
  mustBeThere,
  PLAIN_POINT,
  processesIn,
  submitAll,
  submitOne,
  targetOf,
  thirdPartyStore,
  withFolder,
} from './third-party-kit.ts'

const [etcd, jetstream, redis] = [
  thirdPartyStore('etcd'),
  thirdPartyStore('jetstream'),
  thirdPartyStore('redis'),
]

afterEach(() => {
  vi.unstubAllEnvs()
})

const options = (
  directory: string,
  durability: SystemUnderTestOptions['durability'] = 'durable',
): SystemUnderTestOptions => ({
  directory,
  durability,
  replicas: 3,
})

/** Installs a fake program that is found in PATH before the real one. */
async function installFakeProgram(directory: string, name: string, script: string): Promise<void> {
  const folder = join(directory, 'programs')
  await mkdir(folder, { recursive: true })
  await writeFile(join(folder, name), `#!/bin/sh\n${script}\n`)
  await chmod(join(folder, name), 0o755)
  vi.stubEnv('PATH', [folder, process.env['PATH']].join(delimiter))
}

/**
 * What a write may get if it was in flight at a killed member: the error of a connection, which names its
 * endpoint, or a refusal in the words of the store.
 */
const CONNECTION_ERROR_OR_REFUSAL = /127\.0\.0\.1:\d+|error|unavailable|503/

/** A store lists its members with the leader first. */
const POSITIONS = { leader: 0, follower: 1 }

/** Kills one of three members during writes, and checks that the store goes on without it. */
async function expectWritesSurviveKill(
  running: RunningSystemUnderTest,
  target: LoadTarget,
  role: keyof typeof POSITIONS,
) {
  const members = await running.members()
  const victim = running.servers.find((server) => server.name === members[POSITIONS[role]])
  if (victim === undefined) throw new Error(`the store has no ${role}`)
  const write = (i: number): SingleRequestLoadOperation => ({
    type: 'insert',
    key: `k${i % 50}`,
    value: bytes(String(i)),
  })
  expect(await submitOne(target, write(0))).toBe(null)

  const inFlight = submitAll(
    target,
    Array.from({ length: 200 }, (_, i) => write(i)),
  )
  process.kill(victim.pid, 'SIGKILL')
  // Every write gets an answer, which may be an error.
  for (const answer of await inFlight)
    if (answer !== null) expect(answer).toMatch(CONNECTION_ERROR_OR_REFUSAL)

  await expect.poll(() => submitOne(target, write(1)), { interval: 50 }).toBe(null)
  await expect.poll(() => running.members()).toHaveLength(2)
  expect(await running.members()).not.toContain(victim.name)
}

test.each([
  { name: 'etcd', durability: 'durable', role: 'leader' },
  { name: 'jetstream', durability: 'relaxed', role: 'follower' },
  { name: 'zookeeper', durability: 'durable', role: 'follower' },
] as const)('$name accepts writes again after a $role is killed', async ({ name, durability, role }) => {
  const system = thirdPartyStore(name)
  await mustBeThere(system)
  await withFolder(async (directory) => {
    const running = await system.start(options(directory, durability))
    try {
      const target = await openLoadTarget(await targetOf(running), { retries: true })
      try {
        await expectWritesSurviveKill(running, target, role)
      } finally {
        await target.close()
      }
    } finally {
      await running.stop()
    }
    expect(await processesIn(directory)).toEqual([])
  })
})

test('a server that exits at once is reported with its output, and nothing is left running', async () => {
  await withFolder(async (directory) => {
    // The member etcd-2 fails. The other two keep running until they are stopped.
    const script =
      'case "$*" in *name=etcd-2*) echo "no space left on this device" >&2; exit 3;; esac\nexec sleep 60'
    await installFakeProgram(directory, 'etcd', script)
    await expect(etcd.start(options(directory))).rejects.toThrow(
      /etcd-2 ended with code 3\nno space left on this device/,
    )
    expect(await processesIn(directory)).toEqual([])
  })
})

test('waiting for a server that never gets ready times out, and the server can be ended', async () => {
  await withFolder(async (directory) => {
    const serverProcess = new ThirdPartyServerProcess({
      name: 'mute',
      program: 'sleep',
      args: ['60'],
      directory,
      ports: [1],
      isReady: async () => false,
    })
    await serverProcess.launch()
    const { pid } = serverProcess
    await expect(serverProcess.ready(200)).rejects.toThrow('mute is not ready after 200 ms')
    await serverProcess.end()
    expect(() => process.kill(pid, 0)).toThrow('ESRCH')
  })
})

test('the error for a port in use names that port', async () => {
  await mustBeThere(redis)
  const portHolder = createServer()
  await new Promise<void>((resolve) => portHolder.listen(0, '127.0.0.1', resolve))
  const { port } = portHolder.address() as { port: number }
  try {
    await withFolder(async (directory) => {
      const args = ['--port', String(port), '--bind', '127.0.0.1']
      const serverProcess = new ThirdPartyServerProcess({
        name: 'redis',
        program: 'redis-server',
        args,
        directory,
        ports: [port],
        isReady: async () => false,
      })
      await serverProcess.launch()
      await expect(serverProcess.ready(20_000)).rejects.toThrow(
        `redis: one of its ports is in use by another process (${port})`,
      )
    })
  } finally {
    portHolder.close()
  }
})

test('the error for a missing or outdated program gives advice', async () => {
  await withFolder(async (directory) => {
    await installFakeProgram(directory, 'etcd', 'echo "etcd Version: 3.3.25"')
    expect(await etcd.findInstallProblem()).toBe(
      'etcd 3.3.25 is too old, 3.4.0 is needed: scripts/install-test-servers.sh --peers installs it',
    )

    // The status 127 is that of a command that is not found.
    await installFakeProgram(directory, 'redis-server', 'exit 127')
    await installFakeProgram(directory, 'valkey-server', 'exit 127')
    expect(await redis.findInstallProblem()).toBe(
      'redis-server is not installed: scripts/install-test-servers.sh --peers installs it',
    )

    const absent = { name: 'x', program: 'no-such-server', args: [], directory, ports: [] }
    const serverProcess = new ThirdPartyServerProcess(absent)
    await serverProcess.launch()
    await expect(serverProcess.ready(5000)).rejects.toThrow('no-such-server is not installed')
  })
})

test.each([
  {
    what: 'is missing without Valkey',
    valkeyScript: 'exit 127',
    advice: expect.stringContaining('WAITAOF (7.2 or later) is not installed'),
  },
  { what: 'is available through Valkey', valkeyScript: 'echo "Valkey server v=9.1.0"', advice: null },
])('if Redis is too old for WAITAOF, redis-waitaof $what', async ({ valkeyScript, advice }) => {
  await withFolder(async (directory) => {
    await installFakeProgram(directory, 'redis-server', 'echo "Redis server v=7.0.15"')
    await installFakeProgram(directory, 'valkey-server', valkeyScript)
    expect(await thirdPartyStore('redis-waitaof').findInstallProblem()).toEqual(advice)
  })
})

test('JetStream refuses a durable measurement before version 2.10', async () => {
  await withFolder(async (directory) => {
    await installFakeProgram(directory, 'nats-server', 'echo "nats-server: v2.9.10"')
    expect(jetstream.refusal(PLAIN_POINT)).toMatch('2.9.10 cannot sync every write')
    expect(jetstream.refusal({ ...PLAIN_POINT, durability: 'relaxed' })).toBe(null)
  })
  await withFolder(async (directory) => {
    await installFakeProgram(directory, 'nats-server', 'echo "nats-server: v2.10.4"')
    expect(jetstream.refusal(PLAIN_POINT)).toBe(null)
  })
})
