import type { ChainLimits } from '../../chain/limits.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { WriteCommand } from '../../protocol/commands.ts'
import {
  asChainId,
  asEpoch,
  asIncarnation,
  asServerId,
  type ChainId,
  type Key,
  type ServerId,
} from '../../protocol/ids.ts'
import { slotOfKey, splitSlotsEvenly } from '../../protocol/slots.ts'
import type { TransportLimits } from '../../protocol/transport.ts'
import { DataServer } from '../../server/data/data-server.ts'
import type { DataServerEnvironment } from '../../server/data/environment.ts'
import { createMessageSender } from '../../server/data/network/outgoing.ts'
import { createMemoryNetwork, type MemoryNetwork } from './memory-network.ts'
import { runProgram } from './program-host.ts'
import { CRAQ } from './protocols.ts'
import { environmentWithoutDisk } from './solo-server.ts'

const INCARNATION = asIncarnation(1)

export interface MemoryServers {
  readonly network: MemoryNetwork
  readonly servers: readonly DataServer[]
  /** Why links broke, and what could not be sent. */
  readonly broken: string[]
  /** Sends a write to the head of the key's chain, and returns the result. */
  write(key: Key, command: WriteCommand): Promise<string>
  close(): Promise<void>
}

/**
 * Starts real data servers in this process, on an in-memory network. Every server is in every chain. There
 * are no coordinators or disks.
 */
export async function startMemoryServers(options: {
  readonly servers: number
  readonly chains: number
  readonly limits?: Partial<ChainLimits>
  readonly transport?: Partial<TransportLimits>
  /** Default: a network that delivers by itself. */
  readonly network?: MemoryNetwork
  /** Default: real clocks and timers, and no disk. */
  readonly environmentFor?: (id: ServerId, onBug: (error: unknown) => void) => DataServerEnvironment
}): Promise<MemoryServers> {
  const network = options.network ?? createMemoryNetwork({ limits: options.transport ?? {} })
  const broken: string[] = []
  const onBug = (error: unknown) => {
    throw error
  }
  const ids = Array.from({ length: options.servers }, (_, i) => asServerId(`n${i + 1}`))
  const servers = ids.map((id) => {
    const { limits = {} } = options
    const server = new DataServer(
      {
        id,
        incarnation: INCARNATION,
        clusterId: 'memory',
        fsync: 'never',
        limits,
        programRunner: runProgram,
        protocol: CRAQ,
        onReport: () => {},
        onStorageFailed: onBug,
      },
      options.environmentFor?.(id, onBug) ?? environmentWithoutDisk(onBug),
    )
    const transport = network.open(id, {
      onPayload: server.incoming.onPayload,
      onDown: (peer, reason) => {
        broken.push(`${id} lost ${peer}: ${reason}`)
        server.onDown(peer)
      },
    })
    const notSent = (to: string, reason: string) => void broken.push(`${id} to ${to}: ${reason}`)
    server.listen(createMessageSender(transport, { messages: 0, payloads: 0, bytes: 0 }, notSent), null)
    server.renewLease(Number.MAX_SAFE_INTEGER)
    return server
  })
  for (const server of servers)
    for (const id of ids)
      server.learnServer({
        server: id,
        incarnation: INCARNATION,
        host: id,
        port: 1,
        httpPort: 1,
        zone: '',
        dataId: id,
        holds: {},
        draining: false,
      })
  const configs = splitSlotsEvenly(options.chains).map((slots, i) => configOf(i, [slots], ids))
  for (const config of configs) for (const server of servers) await server.learnConfig(config)
  const write = (key: Key, command: WriteCommand) => {
    const config = configs.find(({ slots }) =>
      slots.some(([from, to]) => slotOfKey(key) >= from && slotOfKey(key) <= to),
    )
    const head = servers.find(({ id }) => id === config?.members[0]?.server)
    if (head === undefined || config === undefined) throw new Error(`no chain has ${key}`)
    head.tellTime()
    return new Promise<string>((resolve) => {
      head.local.write(config.chain, command, (result) =>
        resolve(result.type === 'failure' ? result.code : result.type),
      )
    })
  }
  return {
    network,
    servers,
    broken,
    write,
    close: async () => {
      for (const server of servers) await server.stop()
    },
  }
}

/** Heads, tails and members in the middle are spread over the servers. */
function configOf(
  number: number,
  slots: ChainConfig['slots'],
  ids: readonly ReturnType<typeof asServerId>[],
): ChainConfig {
  const first = number % ids.length
  const members = [...ids.slice(first), ...ids.slice(0, first)].map((server) => ({
    server,
    incarnation: INCARNATION,
    serving: true,
    leaving: false,
  }))
  return { chain: chainOf(number), epoch: asEpoch(1), members, joining: null, slots }
}

const chainOf = (number: number): ChainId => asChainId(`c${number}`)
