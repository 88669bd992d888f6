import type { Logger } from 'pino'
import type { TicketVerdict } from '../../protocol/ticket.ts'
import type { AclIdentity } from '../../protocol/zookeeper/records.ts'
import type { Binding } from '../../runtime/binding.ts'
import type { LinkAuthentication } from '../../runtime/security/link-authentication.ts'
import type { ProcessTlsCertificates } from '../../runtime/security/tls.ts'
import type { DataDirectory } from '../../storage/directory/directory-identity.ts'
import type { FsyncPolicy } from '../../storage/wal/wal.ts'
import type { RaftLimits } from '../raft/limits.ts'
import { MEMBER_NUMBER_MAX } from '../znodes/ensemble-rows.ts'
import type { OutsideConnectionBounds } from '../zookeeper/connection-slots.ts'
import type { DescribeChanges } from '../zookeeper/zookeeper-listener.ts'

/** One coordinator of the ensemble. Every coordinator is started with a list of these. */
export interface EnsembleMember {
  /**
   * The id ends in the member's number, from 1 to 127, as in `coordinator-1` or `n1`. The number must never
   * change, because it is part of session ids and identifies the member's connections.
   */
  readonly id: string
  readonly host: string
  /** The port for the other coordinators. */
  readonly peerPort: number
  /** The port for ZooKeeper clients. */
  readonly clientPort: number
}

/** The settings of one coordinator, whether it runs in a real process or in the simulator. */
export interface CoordinatorMemberSettings {
  readonly id: string
  /**
   * The members that found the ensemble, including this one. Each of them must be given the same list. Once
   * the Raft log has a membership, the log decides who is a member.
   */
  readonly members: readonly Pick<EnsembleMember, 'id'>[]
  /**
   * Whether this member joins an existing ensemble. It then waits until the ensemble adds it, and `members`
   * needs to list only this member. Default: false.
   */
  readonly joins?: boolean
  /** Length of a Raft tick. By default, the election timeout is 10 to 20 ticks. Default: 50. */
  readonly tickMs?: number
  /** Overrides some of `DEFAULT_RAFT_LIMITS`. */
  readonly raftLimits?: Partial<RaftLimits>
  /** ZooKeeper's `tickTime`, from which the next two settings take their defaults. Default: 500. */
  readonly zookeeperTickMs?: number
  /** The shortest session timeout that a client is granted. Default: 2 ZooKeeper ticks. */
  readonly minSessionTimeoutMs?: number
  /**
   * The longest session timeout that a client is granted. Default: 20 ZooKeeper ticks, and at least 40,000.
   */
  readonly maxSessionTimeoutMs?: number
  /** A snapshot is taken after this many entries. Default: 25,000. */
  readonly snapshotEntries?: number
  /** A snapshot is also taken after this many bytes of commands. Default: 64 MiB. */
  readonly snapshotBytes?: number
  /**
   * ZooKeeper's `maxClientCnxns`: the maximum number of connections per address. Further ones are closed at
   * once. 0 means no limit. Default: 60.
   */
  readonly maxClientConnections?: number
  /** Limits on the connections from outside the cluster. Default: `DEFAULT_OUTSIDE_CONNECTION_BOUNDS`. */
  readonly outsideConnections?: OutsideConnectionBounds
  /**
   * ZooKeeper's `jute.maxbuffer`: the maximum size of a packet. A larger packet closes its connection. At
   * most `CONFIGURABLE_PACKET_BYTES_MAX`. Default: 1,048,575.
   */
  readonly packetBytesMax?: number
  /**
   * The enabled admin commands, like ZooKeeper's `4lw.commands.whitelist`; `*` is all of them. Default:
   * `srvr`, `isro` and `envi`.
   */
  readonly fourLetterWords?: readonly string[]
  /**
   * ZooKeeper's `superDigest`: the `user:digest` of an administrator who bypasses all ACLs. Default: none.
   */
  readonly superDigest?: string
  /**
   * Identities that only the cluster's processes and its operators can authenticate with. Such a connection
   * bypasses all ACLs, and does not count towards `maxClientConnections`. Default: none.
   */
  readonly trusted?: readonly AclIdentity[]
  /**
   * Checks the ticket with which a user logs in. The ticket of an administrator grants the `trusted`
   * identities. Default: every ticket is refused.
   */
  readonly checkTicket?: (login: string) => TicketVerdict
  /** Called with the verdict of each login with a ticket, for the metrics. */
  readonly onTicketLogin?: (verdict: TicketVerdict) => void
  /**
   * Whether only `trusted` clients get a session, unless the cluster's option `zookeeperApps` allows other
   * applications. Default: false.
   */
  readonly restrictsApplications?: boolean
  /** Describes a write for the audit log. Default: no audit lines are logged. */
  readonly describeChanges?: DescribeChanges
  /** ZooKeeper's `extendedTypesEnabled`: clients may create TTL znodes. Default, unlike ZooKeeper's: true. */
  readonly extendedTypesEnabled?: boolean
  /**
   * ZooKeeper's `znode.container.checkIntervalMs`: how often the leader looks for expired containers and TTL
   * znodes. Default: 60,000.
   */
  readonly containerCheckMs?: number
  /**
   * A `reconfig` is abandoned if after this time a new member has not caught up, or too few of the remaining
   * voters reply. Default: 30,000.
   */
  readonly reconfigTimeoutMs?: number
  /** A client that does not read its replies for this long is disconnected. Default: 30,000. */
  readonly slowClientMs?: number
  /**
   * Once this many sessions exist, only clients with a `trusted` identity can open more. Default: 200,000.
   */
  readonly sessionsMax?: number
  /**
   * Memory limit for all znodes. Beyond it, only `trusted` clients may add data. Default: 512 MiB.
   */
  readonly treeBytesMax?: number
  /**
   * Buffer memory of all client connections together, for incomplete requests and unsent replies. Beyond it,
   * the connection with the largest buffers is closed. Default: 256 MiB.
   */
  readonly heldBytesMax?: number
}

/** The settings of the ZooKeeper service that an operator can give on the command line. */
export type ZookeeperListenerSettings = Pick<
  CoordinatorMemberSettings,
  | 'zookeeperTickMs'
  | 'minSessionTimeoutMs'
  | 'maxSessionTimeoutMs'
  | 'maxClientConnections'
  | 'packetBytesMax'
  | 'fourLetterWords'
  | 'superDigest'
  | 'extendedTypesEnabled'
  | 'containerCheckMs'
  | 'treeBytesMax'
  | 'restrictsApplications'
>

/** The options of a coordinator that runs in a real process. */
export interface CoordinatorOptions extends CoordinatorMemberSettings {
  readonly members: readonly EnsembleMember[]
  readonly clusterName: string
  /** The coordinator's data directory. The caller opens it, and closes it after `stop`. */
  readonly data: DataDirectory
  /** Where this member listens. Default: at its host and ports in `members`. Port 0 picks a free port. */
  readonly binding?: Binding
  /**
   * Whether the addresses in `members` are newer than those in the log. If so, each is used until the log
   * changes that member's address. This is safe, because every link checks the peer's id. Default: false.
   */
  readonly haveMembersMoved?: boolean
  /** Returns the port of this process's http listener, which `envi` reports. Default: none is reported. */
  readonly httpPort?: () => number
  /** `tcp`, or `nats://host:port`. Default: `tcp`. */
  readonly transport?: string
  /** TLS at the client port, and between members over tcp. Default: null, unencrypted. */
  readonly tls?: ProcessTlsCertificates | null
  /** How coordinators authenticate to each other. Default: no authentication. */
  readonly proof?: LinkAuthentication
  readonly logger: Logger
  /**
   * When the log is synced. Default: `sync`. With any other policy, a power cut may lose acknowledged writes
   * or lead to two leaders in one term.
   */
  readonly fsync?: FsyncPolicy
  /** Called once, when this member stops taking part because its disk has failed or its data is unusable. */
  readonly onFailure?: (error: Error) => void
  /** Called when the role changes, with the Raft term in which this member leads, or null if it does not. */
  readonly onLeading?: (term: number | null) => void
}

/** Matches the number in an id such as `coordinator-1`, or `n1`: a node's coordinator has the node's name. */
const MEMBER_NUMBER_PATTERN = /(?:-|^n)(\d{1,3})$/

/**
 * Returns the number at the end of a member's id.
 * @throws {RangeError} if the id does not end in a number from 1 to 127.
 */
export function parseMemberNumber(id: string): number {
  const number = Number(MEMBER_NUMBER_PATTERN.exec(id)?.[1] ?? 0)
  if (number < 1 || number > MEMBER_NUMBER_MAX)
    throw new RangeError(
      `coordinator "${id}": its id must end in a number from 1 to ${MEMBER_NUMBER_MAX} after a hyphen, as in coordinator-1`,
    )
  return number
}

/**
 * Returns this member's entry in `members`.
 * @throws {RangeError} if it is not in the list, an id has no valid number, or a number is used twice.
 */
export function findOwnMember<Member extends Pick<EnsembleMember, 'id'>>({
  id,
  members,
}: {
  readonly id: string
  readonly members: readonly Member[]
}): Member {
  const numbers = new Set(members.map((member) => parseMemberNumber(member.id)))
  if (numbers.size !== members.length)
    throw new RangeError('members: two coordinators have the same number at the end of their ids')
  const own = members.find((member) => member.id === id)
  if (own === undefined) throw new RangeError(`members: the list must include "${id}" itself`)
  return own
}

/**
 * Refuses port 0 where other coordinators must know the port. Only a coordinator that is alone may take free
 * ports.
 *
 * @param storedMemberCount - the number of members in this coordinator's log.
 * @throws {RangeError} if such a port is 0.
 */
export function checkEnsemblePortsAreNonZero(
  options: Pick<CoordinatorOptions, 'members' | 'joins' | 'transport'>,
  storedMemberCount = 0,
): void {
  const { members, joins = false, transport = 'tcp' } = options
  if (members.length === 1 && storedMemberCount <= 1 && !joins) return
  for (const { id, peerPort, clientPort } of members) {
    if (peerPort === 0 && transport === 'tcp') throw zeroPortError('peer', id)
    if (clientPort === 0) throw zeroPortError('client', id)
  }
}

const zeroPortError = (kind: 'peer' | 'client', id: string): RangeError =>
  new RangeError(
    `members: the ${kind} port of ${id} is 0, but the other coordinators must know it. Name a port; only a coordinator that is alone can take a free one`,
  )
