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

/** Kills a member while writes are in flight, and checks that the store goes on without it. */
async function expectWritesSurviveKill(
  running: RunningSystemUnderTest,
  target: LoadTarget,
  position: number,
) {
  const members = await running.members()
  const victim = running.servers.find((server) => server.name === members[position])
  if (victim === undefined) throw new Error(`no member at position ${position}`)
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
  // Every write gets an answer. A write that was in flight at the killed member may get an error.
  for (const answer of await inFlight)
    if (answer !== null) expect(answer).toMatch(/127\.0\.0\.1:\d+|error|unavailable|503/)

  await expect.poll(() => submitOne(target, write(1)), { interval: 50 }).toBe(null)
  await expect.poll(() => running.members()).toHaveLength(2)
  expect(await running.members()).not.toContain(victim.name)
}

test.each([
  { name: 'etcd', durability: 'durable', position: 0 },
  { name: 'jetstream', durability: 'relaxed', position: 1 },
  { name: 'zookeeper', durability: 'durable', position: 1 },
] as const)(
  '$name accepts writes again after its member at position $position is killed',
  async ({ name, durability, position }) => {
    const system = thirdPartyStore(name)
    await mustBeThere(system)
    await withFolder(async (directory) => {
      const running = await system.start(options(directory, durability))
      try {
        const target = await openLoadTarget(await targetOf(running), { retries: true })
        try {
          await expectWritesSurviveKill(running, target, position)
        } finally {
          await target.close()
        }
      } finally {
        await running.stop()
      }
      expect(await processesIn(directory)).toEqual([])
    })
  },
)

test('a server that exits at once is reported with its last output, and nothing is left running', async () => {
  await withFolder(async (directory) => {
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
    expect(await etcd.missing()).toBe(
      'etcd 3.3.25 is too old, 3.4.0 is needed: scripts/install-test-servers.sh --peers installs it',
    )

    await installFakeProgram(directory, 'redis-server', 'exit 127')
    await installFakeProgram(directory, 'valkey-server', 'exit 127')
    expect(await redis.missing()).toBe(
      'redis-server is not installed: scripts/install-test-servers.sh --peers installs it',
    )

    const absent = { name: 'x', program: 'no-such-server', args: [], directory, ports: [] }
    const serverProcess = new ThirdPartyServerProcess(absent)
    await serverProcess.launch()
    await expect(serverProcess.ready(5000)).rejects.toThrow('no-such-server is not installed')
  })
})

test.each([
  { valkey: 'exit 127', advice: expect.stringContaining('WAITAOF (7.2 or later) is not installed') },
  { valkey: 'echo "Valkey server v=9.1.0"', advice: null },
])('an old Redis has no WAITAOF, and Valkey can stand in: $valkey', async ({ valkey, advice }) => {
  await withFolder(async (directory) => {
    await installFakeProgram(directory, 'redis-server', 'echo "Redis server v=7.0.15"')
    await installFakeProgram(directory, 'valkey-server', valkey)
    expect(await thirdPartyStore('redis-waitaof').missing()).toEqual(advice)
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
