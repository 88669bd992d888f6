import { existsSync, readFileSync } from 'node:fs'
import { mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Redis } from 'ioredis'
import { connect } from 'nats'
import { vi } from 'vitest'
import { coordinator } from '../../../client/coordinator/client.ts'
import { keyToNatsSubjectToken } from '../../../workbench/compare/load/drivers/jetstream-driver.ts'
import { keyToZnodePath } from '../../../workbench/compare/load/drivers/zookeeper-driver.ts'
import type {
  LoadTarget,
  LoadTargetSpec,
  SingleRequestLoadOperation,
} from '../../../workbench/compare/load/target.ts'
import type { RunningSystemUnderTest, SystemUnderTest } from '../../../workbench/compare/systems/system.ts'
import { THIRD_PARTY_SYSTEMS_UNDER_TEST } from '../../../workbench/compare/systems/third-party-systems.ts'

export function thirdPartyStore(name: string): SystemUnderTest {
  const system = THIRD_PARTY_SYSTEMS_UNDER_TEST[name]
  if (system === undefined) throw new Error(`no third-party store is named ${name}`)
  return system
}

/** Three durable replicas, with nothing delayed and no faults. */
export const PLAIN_POINT = {
  replicas: 3,
  chains: 1,
  durability: 'durable',
  network: { links: [], bandwidths: {}, sites: {} },
  syncDelaysMs: [],
  faults: [],
} as const

/** Describes a client that uses all members. */
export async function targetOf(running: RunningSystemUnderTest): Promise<LoadTargetSpec> {
  const members = await vi.waitFor(() => running.members(), { timeout: 60_000 })
  return running.target({ name: 'client1', members, near: members })
}

export const bytes = (text: string) => new TextEncoder().encode(text)

export async function withFolder<T>(use: (directory: string) => Promise<T>): Promise<T> {
  const directory = await mkdtemp(join(tmpdir(), 'catenary-peers-'))
  try {
    return await use(directory)
  } finally {
    await rm(directory, { recursive: true, force: true })
  }
}

/** @throws with installation instructions if the system is missing. Such a test fails and is not skipped. */
export async function mustBeThere(system: SystemUnderTest): Promise<void> {
  const advice = await system.findInstallProblem()
  if (advice !== null) throw new Error(advice)
}

/** Reads a store's data through a client other than the load generator's. */
export interface Reader {
  get(key: string): Promise<Uint8Array | null>
  close(): Promise<unknown>
}

export async function openReader(spec: LoadTargetSpec): Promise<Reader> {
  const bytesOf = (key: string) => Buffer.from(key, 'latin1')
  switch (spec.kind) {
    case 'etcd': {
      const url = `http://${spec.endpoints[0]}/v3/kv/range`
      const get = async (key: string) => {
        const body = JSON.stringify({ key: bytesOf(key).toString('base64') })
        const answer = (await (await fetch(url, { method: 'POST', body })).json()) as {
          kvs?: readonly { value?: string }[]
        }
        const found = answer.kvs?.[0]
        return found === undefined ? null : new Uint8Array(Buffer.from(found.value ?? '', 'base64'))
      }
      return { get, close: async () => {} }
    }
    case 'zookeeper': {
      const client = coordinator({ servers: spec.endpoints, sessionTimeoutMs: 30_000 })
      const get = async (key: string) => {
        await client.sync(keyToZnodePath(key))
        return (await client.getData(keyToZnodePath(key)))?.data ?? null
      }
      return { get, close: () => client.close() }
    }
    case 'jetstream': {
      const connection = await connect({ servers: [...spec.endpoints] })
      const manager = await connection.jetstreamManager()
      const get = async (key: string) => {
        const last_by_subj = `$KV.${spec.bucket}.${keyToNatsSubjectToken(key)}`
        const found = await manager.streams
          .getMessage(`KV_${spec.bucket}`, { last_by_subj })
          .catch(() => null)
        return found?.data ?? null
      }
      return { get, close: () => connection.close() }
    }
    case 'redis': {
      const options = spec.caFile === undefined ? {} : { tls: { ca: readFileSync(spec.caFile) } }
      const client = new Redis(`redis://${spec.endpoint}`, options)
      const get = async (key: string) => {
        const found = await client.getBuffer(bytesOf(key))
        return found === null ? null : new Uint8Array(found)
      }
      return { get, close: () => client.quit() }
    }
    default:
      throw new Error(`not a third-party store: ${spec.kind}`)
  }
}

/** Submits all operations in one iteration. Returns each one's error, or null for a success. */
export function submitAll(
  target: LoadTarget,
  operations: readonly SingleRequestLoadOperation[],
): Promise<(string | null)[]> {
  const answers = operations.map(
    (operation) => new Promise<string | null>((resolve) => target.submit(operation, resolve)),
  )
  return Promise.all(answers)
}

export async function submitOne(
  target: LoadTarget,
  operation: SingleRequestLoadOperation,
): Promise<string | null> {
  const [answer] = await submitAll(target, [operation])
  return answer ?? null
}

/** Whether a process is running. A zombie counts as dead. */
export function isAlive(pid: number): boolean {
  if (!existsSync(`/proc/${pid}/stat`)) return false
  try {
    return !/^\d+ \(.*\) Z/.test(readFileSync(`/proc/${pid}/stat`, 'utf8'))
  } catch {
    return false
  }
}

/** The processes of any program whose command line names this folder. */
export async function processesIn(directory: string): Promise<string[]> {
  const pids = (await readdir('/proc')).filter((name) => /^\d+$/.test(name))
  return pids.filter((pid) => {
    try {
      return isAlive(Number(pid)) && readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes(directory)
    } catch {
      return false
    }
  })
}
