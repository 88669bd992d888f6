/** A store of another project as a system of the comparison, from the few things that set it apart. */
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { freePorts } from '../../sim/local-cluster/free-ports.ts'
import type { SystemRecord } from '../results.ts'
import type { RunningSystem, System, SystemOptions, Variant } from '../system.ts'
import { PeerGroup } from './process-group.ts'

/** One server process, before it is started. */
export interface PeerMember {
  readonly name: string
  /** Its own folder, which is there. */
  readonly directory: string
  /** The first one is for clients. */
  readonly ports: readonly number[]
}

export interface Peer extends Omit<System, 'kind' | 'start'> {
  readonly portsEach: number
  readonly readyMs: number
  /** The number of server processes. Default: one for each replica. */
  readonly size?: (options: SystemOptions) => number
  /** The program and its arguments. It may write files into the member's folder first. */
  command(
    member: PeerMember,
    all: readonly PeerMember[],
    options: SystemOptions,
  ): readonly string[] | Promise<readonly string[]>
  /** It may throw for "not yet". */
  isReady(member: PeerMember, all: readonly PeerMember[]): Promise<boolean>
  /** Makes the store ready for a load, once all members are. */
  prepare?(all: readonly PeerMember[], options: SystemOptions): Promise<void>
  /** The part that a member plays now. It may throw where that cannot be told. */
  partOf(member: PeerMember, all: readonly PeerMember[]): Promise<string>
  /** How it was run. `title` is that of the system by default. */
  describe(
    options: SystemOptions,
  ): Pick<SystemRecord, 'version' | 'durability' | 'flags' | 'client'> & { readonly title?: string }
  variants(endpoints: readonly string[], options: SystemOptions): readonly Variant[]
}

export function peerSystem(peer: Peer): System {
  const { id, title, effort, lacks = [], supports, missing } = peer
  const start = async (options: SystemOptions): Promise<RunningSystem> => {
    const { group, members } = await startMembers(peer, options)
    const endpoints = members.map(({ ports }) => `127.0.0.1:${ports[0]}`)
    return {
      record: { id, title, kind: 'peer', replicas: members.length, ...peer.describe(options) },
      variants: peer.variants(endpoints, options).map(({ target, ...variant }) => ({
        ...variant,
        target,
        ...('endpoints' in target && { attached: endpoints.map((one) => ({ ...target, endpoints: [one] })) }),
      })),
      processes: () =>
        Promise.all(
          group.running.map(async ({ name, pid }) => {
            const member = members.find((one) => one.name === name) as PeerMember
            return { name, pid, part: await peer.partOf(member, members).catch(() => 'unknown') }
          }),
        ),
      traffic: async () => null,
      kill: (name) => group.kill(name),
      restart: (name) => group.restart(name),
      limit: (percent) => group.limit(percent),
      stop: () => group.end(),
    }
  }
  return { id, title, kind: 'peer', effort, lacks, supports, missing, start }
}

/**
 * Starts the servers of a store, and nothing else of a comparison.
 *
 * @throws where they do not come up in time, with the last words of one. Nothing is left running then.
 */
export async function startMembers(
  peer: Pick<Peer, 'id' | 'portsEach' | 'readyMs' | 'size' | 'command' | 'isReady' | 'prepare'>,
  options: SystemOptions,
): Promise<{ group: PeerGroup; members: readonly PeerMember[] }> {
  const size = peer.size?.(options) ?? options.replicas
  const ports = await freePorts(peer.portsEach * size)
  const members = Array.from({ length: size }, (_, index): PeerMember => {
    const name = `${peer.id}-${index + 1}`
    const own = ports.slice(index * peer.portsEach, (index + 1) * peer.portsEach)
    return { name, directory: join(options.directory, name), ports: own }
  })
  const commands = members.map(async (member) => {
    await mkdir(member.directory, { recursive: true })
    const [program = '', ...args] = await peer.command(member, members, options)
    return { ...member, program, args, isReady: () => peer.isReady(member, members) }
  })
  const group = new PeerGroup(await Promise.all(commands), peer.readyMs)
  await group.start()
  try {
    await peer.prepare?.(members, options)
  } catch (error) {
    await group.end()
    throw error
  }
  return { group, members }
}
