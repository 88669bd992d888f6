/** Builds a `System` for a third-party store from a short description of that store. */
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { freePorts } from '../../sim/local-cluster/free-ports.ts'
import type { SystemRecord } from '../results.ts'
import type { RunningSystem, System, SystemOptions, Variant } from '../system.ts'
import { PeerGroup } from './process-group.ts'

/** One server process, before it is started. */
export interface PeerMember {
  readonly name: string
  /** The member's folder, which already exists. */
  readonly directory: string
  /** The member's ports. The first is for clients. */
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
  /** Checks whether a member is ready. An exception means "not yet". */
  isReady(member: PeerMember, all: readonly PeerMember[]): Promise<boolean>
  /** Prepares the store for a load, after all members are ready. */
  prepare?(all: readonly PeerMember[], options: SystemOptions): Promise<void>
  /** Returns the current role of a member. May throw if the role is unknown. */
  partOf(member: PeerMember, all: readonly PeerMember[]): Promise<string>
  /** Describes how the store was run, for the report. `title` defaults to the system's title. */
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
 * Starts only the servers of a store, without the rest of a comparison.
 *
 * @throws if a server is not ready in time. The error has the end of its log. Nothing is left running.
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
