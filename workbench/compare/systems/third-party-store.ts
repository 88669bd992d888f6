/** Builds a `SystemUnderTest` for a third-party store from a short description of that store. */
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { findFreePorts } from '../../../server/node/process/free-ports.ts'
import { hasSlowDisk } from '../description/faults.ts'
import { hasNoDelaysOrLimits } from '../description/network.ts'
import type { ThirdPartyLoadTargetSpec } from '../load/target.ts'
import type { SystemDescription } from '../results.ts'
import type { RunningSystemUnderTest, SystemUnderTest, SystemUnderTestOptions } from './system.ts'
import { ThirdPartyServerGroup } from './third-party-server-group.ts'

/** One member of a store, before its process is started. */
export interface ThirdPartyMember {
  readonly name: string
  /** The member's folder, which already exists. */
  readonly directory: string
  /** The member's ports. The first is for clients. */
  readonly ports: readonly number[]
}

/**
 * Describes how to run one store. `refusal` gives only this store's own reasons. Several chains, slow disks,
 * and links with a delay or a limit are refused for all third-party stores.
 */
export interface ThirdPartyStoreDefinition extends Omit<SystemUnderTest, 'start'> {
  /** The beginning of the members' names. */
  readonly id: string
  readonly portsPerMember: number
  /** How long a member may take to become ready. */
  readonly readyMs: number
  /** The number of server processes. Default: one for each replica. */
  readonly memberCount?: (options: SystemUnderTestOptions) => number
  /** Returns the program and its arguments. It may write files into the member's folder first. */
  command(
    member: ThirdPartyMember,
    all: readonly ThirdPartyMember[],
    options: SystemUnderTestOptions,
  ): readonly string[] | Promise<readonly string[]>
  /** Checks whether a member is ready. An exception means "not yet". */
  isReady(member: ThirdPartyMember, all: readonly ThirdPartyMember[]): Promise<boolean>
  /** Prepares the store for a load, after all members are ready. */
  prepare?(all: readonly ThirdPartyMember[], options: SystemUnderTestOptions): Promise<void>
  /** Checks whether a member is the leader now. @throws if the member does not serve. */
  leads(member: ThirdPartyMember): Promise<boolean>
  /** Describes how the store was run, for the report. */
  describe(options: SystemUnderTestOptions): Omit<SystemDescription, 'id' | 'title' | 'kind' | 'replicas'>
  /** @param addresses - the leader, and the members among which the client spreads its requests. */
  target(
    addresses: { readonly leader: string; readonly near: readonly string[] },
    options: SystemUnderTestOptions,
  ): ThirdPartyLoadTargetSpec
}

export function createThirdPartySystemUnderTest(definition: ThirdPartyStoreDefinition): SystemUnderTest {
  const { lacks = [], findInstallProblem } = definition
  const refusal: SystemUnderTest['refusal'] = (point) => {
    if (!hasNoDelaysOrLimits(point.network))
      return 'only the links of Catenary’s own servers can be delayed or narrowed'
    if (hasSlowDisk(point)) return 'only the disks of Catenary’s own servers can be made slow'
    return point.chains > 1 ? 'it has no chains' : definition.refusal(point)
  }
  const start = async (options: SystemUnderTestOptions): Promise<RunningSystemUnderTest> => {
    const { group, members } = await startThirdPartyServers(definition, options)
    const addressOf = (server = '') => `127.0.0.1:${members.find(({ name }) => name === server)?.ports[0]}`
    return {
      description: { kind: 'peer', replicas: members.length, ...definition.describe(options) },
      servers: group.runningProcesses.map(({ name, pid }) => ({ name, pid })),
      async members() {
        // A member that does not serve gets null, and is left out.
        const leads = await Promise.all(members.map((member) => definition.leads(member).catch(() => null)))
        const leaders = members.filter((_, i) => leads[i] === true)
        const followers = members.filter((_, i) => leads[i] === false)
        if (leaders.length !== 1) throw new Error(`${definition.id} has ${leaders.length} leaders`)
        return [...leaders, ...followers].map(({ name }) => name)
      },
      target: ({ members: [leader], near }) =>
        definition.target(
          { leader: addressOf(leader), near: near.map((server) => addressOf(server)) },
          options,
        ),
      stop: () => group.end(),
    }
  }
  return { lacks, refusal, findInstallProblem, start }
}

/**
 * Starts only the servers of a store, without the rest of a comparison.
 *
 * @throws if a server is not ready in time. The error has the end of its log. Nothing is left running.
 */
export async function startThirdPartyServers(
  definition: Pick<
    ThirdPartyStoreDefinition,
    'id' | 'portsPerMember' | 'readyMs' | 'memberCount' | 'command' | 'isReady' | 'prepare'
  >,
  options: SystemUnderTestOptions,
): Promise<{ group: ThirdPartyServerGroup; members: readonly ThirdPartyMember[] }> {
  const memberCount = definition.memberCount?.(options) ?? options.replicas
  const ports = await findFreePorts(definition.portsPerMember * memberCount)
  const members = Array.from({ length: memberCount }, (_, index): ThirdPartyMember => {
    const name = `${definition.id}-${index + 1}`
    const memberPorts = ports.slice(
      index * definition.portsPerMember,
      (index + 1) * definition.portsPerMember,
    )
    return { name, directory: join(options.directory, name), ports: memberPorts }
  })
  const commands = members.map(async (member) => {
    await mkdir(member.directory, { recursive: true })
    const [program = '', ...args] = await definition.command(member, members, options)
    return { ...member, program, args, isReady: () => definition.isReady(member, members) }
  })
  const group = new ThirdPartyServerGroup(await Promise.all(commands), definition.readyMs)
  await group.start(options.signal)
  try {
    await definition.prepare?.(members, options)
  } catch (error) {
    await group.end()
    throw error
  }
  return { group, members }
}
