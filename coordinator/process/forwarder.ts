/**
 * Forwards commands to the current leader. If a command may have been lost, the forwarder does not resend it,
 * but closes its client's connection. That tells the client that the outcome is unknown, and only the client
 * can decide whether to retry.
 *
 * A command that opens a session is resent instead. That is harmless, because an extra session simply
 * expires.
 */

import { FrameError } from '../../protocol/frame.ts'
import { JuteError } from '../../protocol/zookeeper/jute.ts'
import { asProposalId, type ProposalId, type RaftMemberId, type Term } from '../raft/ids.ts'
import {
  decodeZnodeCommand,
  encodeZnodeCommand,
  NO_SESSION,
  stampCommandWithWallTime,
  type ZnodeCommand,
} from '../znodes/command.ts'
import { type EnsembleIdentity, encodeFoundingEntry } from './ensemble.ts'

/** The connection number of a command for which no client waits. */
const NO_CONNECTION = 0

export interface CommandForwarderServices {
  /** Sends a command to the leader, if that is another member. */
  sendCommand(leader: RaftMemberId, command: Uint8Array): void
  /** Tells the coordinator that forwarded a command that we did not add it to the Raft log. */
  sendRejected(member: RaftMemberId, connection: number): void
  /** Restarts a session's timeout, because the leader has received a request of that session. */
  renewSession(session: bigint): void
  /** Closes a client's connection, because the outcome of its command is unknown. */
  closeClient(connection: number): void
  /** Asks the member to propose and send the queued commands at the end of this event loop iteration. */
  scheduleIterationEnd(): void
  wallMs(): number
}

/** A command that waits to be proposed to Raft, and whom to notify if Raft rejects it. */
interface QueuedProposal {
  readonly bytes: Uint8Array
  /** The member that forwarded the command, or `null` for this member. */
  readonly from: RaftMemberId | null
  /** The connection that waits for the command, or `NO_CONNECTION`. */
  readonly connection: number
  /** Called if Raft rejects a proposal that the leader made itself. Absent if it is repeated anyway. */
  readonly onRejected?: (() => void) | undefined
}

interface OwnProposalOptions extends Pick<QueuedProposal, 'onRejected'> {
  /** The command's wall clock time. Default: 0, for commands whose effect does not depend on it. */
  readonly timeWallMs?: number
  /** The session that the command applies to. Default: `NO_SESSION`. */
  readonly session?: bigint
}

interface Leadership {
  readonly leader: RaftMemberId
  readonly term: Term
}

export class CommandForwarder {
  readonly #self: RaftMemberId
  readonly #memberNumber: number
  readonly #services: CommandForwarderServices
  /** The last known leader. Pending commands were sent to it. */
  #leadership: Leadership | null = null
  /** True while this coordinator knows of no current leader, for example during an election. */
  #leaderless = true
  #isLeader = false
  /** Commands of our clients that arrived while there was no leader. They are sent once there is one. */
  #unsent: ZnodeCommand[] = []
  /**
   * Commands that this coordinator, as the leader, will propose to Raft in one batch at the end of this event
   * loop iteration.
   */
  #queuedProposals: QueuedProposal[] = []
  /** The batch that `takeProposals` returned last. */
  #proposing: readonly QueuedProposal[] = []
  /**
   * For each client connection of this coordinator, the number of its commands that were sent to the leader
   * and are not applied yet.
   */
  readonly #pending = new Map<number, number>()
  /** Each connection's *opening* (the command that opens its session), if it is sent but not yet applied. */
  readonly #openings = new Map<number, ZnodeCommand>()
  /** Connections whose command to open a session may have been lost. */
  readonly #lostOpenings = new Set<number>()

  /** @param options.number - the number at the end of this member's id. */
  constructor(options: { self: RaftMemberId; number: number; services: CommandForwarderServices }) {
    this.#self = options.self
    this.#memberNumber = options.number
    this.#services = options.services
  }

  /** Number of commands of clients that are not applied yet, or wait for a leader. */
  get outstanding(): number {
    let sum = this.#unsent.length
    for (const count of this.#pending.values()) sum += count
    return sum
  }

  /** Forwards a command of a client of this member. */
  forward(command: ZnodeCommand): void {
    if (this.#leaderless || this.#leadership === null) {
      this.#unsent.push(command)
      return
    }
    const connection = command.owner?.connection ?? NO_CONNECTION
    this.#pending.set(connection, (this.#pending.get(connection) ?? 0) + 1)
    if (isOpening(command)) this.#openings.set(connection, command)
    this.#send(command, this.#leadership.leader)
  }

  #send(command: ZnodeCommand, leader: RaftMemberId): void {
    const bytes = encodeZnodeCommand(command)
    const connection = command.owner?.connection ?? NO_CONNECTION
    if (leader === this.#self) this.#queueProposal(command.session, { bytes, from: null, connection })
    else this.#services.sendCommand(leader, bytes)
    this.#services.scheduleIterationEnd()
  }

  /**
   * Resends the create-session and resume-session commands that may have been lost on the way to the leader.
   * Call it often, because the link to the leader may recover at any time.
   */
  resendLostOpenings(): void {
    if (this.#lostOpenings.size === 0 || this.#leaderless || this.#leadership === null) return
    const lost = [...this.#lostOpenings]
    this.#lostOpenings.clear()
    for (const connection of lost) {
      const command = this.#openings.get(connection)
      if (command !== undefined) this.#send(command, this.#leadership.leader)
    }
  }

  /**
   * Handles a connection with a command that may not have reached the leader's log. An opening will be
   * resent. For any other command, the connection is closed.
   */
  onLost(connection: number): void {
    if (this.#openings.has(connection)) this.#lostOpenings.add(connection)
    else this.#services.closeClient(connection)
  }

  /**
   * Handles a command that a peer forwarded, because it believes that we are the leader.
   * @throws {FrameError} if the bytes are not a command.
   */
  onForwarded(from: RaftMemberId, bytes: Uint8Array): void {
    const { session, owner } = decodeForwarded(bytes)
    const connection = owner?.connection ?? NO_CONNECTION
    if (this.#isLeader) this.#queueProposal(session, { bytes, from, connection })
    else this.#services.sendRejected(from, connection)
    this.#services.scheduleIterationEnd()
  }

  #queueProposal(session: bigint, proposal: QueuedProposal): void {
    if (session !== NO_SESSION) this.#services.renewSession(session)
    this.#queuedProposals.push(proposal)
  }

  /** Proposes to end these sessions, whose timeouts have passed. */
  expire(sessions: readonly bigint[]): void {
    for (const session of sessions) this.#proposeOwn({ type: 'expire-session' }, { session })
  }

  /**
   * Proposes to delete these expired container and TTL znodes. Each is deleted only if it is still expired
   * when the command is applied.
   */
  reap(paths: readonly string[]): void {
    const timeWallMs = this.#services.wallMs()
    for (const path of paths) this.#proposeOwn({ type: 'reap', path }, { timeWallMs })
  }

  /** Proposes to abort the running `reconfig`. Calls `onRejected` if Raft does not append the command. */
  abandonReconfig(onRejected: () => void): void {
    this.#proposeOwn({ type: 'abandon-reconfig' }, { onRejected })
  }

  /** Proposes to raise the zxid to at least `floor` (zxid-floor.ts). */
  raiseZxid(floor: number): void {
    this.#proposeOwn({ type: 'raise-zxid', floor })
  }

  /** Proposes a command that the leader makes itself, and for which no client waits. */
  #proposeOwn(
    op: ZnodeCommand['op'],
    { timeWallMs = 0, session = NO_SESSION, onRejected }: OwnProposalOptions = {},
  ): void {
    const bytes = encodeZnodeCommand({ timeWallMs, session, owner: null, order: 0, identities: null, op })
    this.#queuedProposals.push({ bytes, from: null, connection: NO_CONNECTION, onRejected })
  }

  /**
   * Proposes the founding entry, which gives a new ensemble its id and secret. Calls `onRejected` if Raft
   * does not append it.
   */
  foundEnsemble(ensemble: EnsembleIdentity, onRejected: () => void): void {
    this.#queuedProposals.push({
      bytes: encodeFoundingEntry(ensemble),
      from: null,
      connection: NO_CONNECTION,
      onRejected,
    })
  }

  /**
   * Returns the commands to propose in one batch. Their ids are their positions in this list, which
   * `onRejected` uses.
   */
  takeProposals(): { readonly id: ProposalId; readonly command: Uint8Array }[] {
    this.#proposing = this.#queuedProposals
    this.#queuedProposals = []
    const wallMs = this.#services.wallMs()
    return this.#proposing.map(({ bytes, connection }, position) => {
      // A client's command gets the leader's time. `#proposeOwn` has set the time of the leader's own.
      if (connection !== NO_CONNECTION) stampCommandWithWallTime(bytes, wallMs)
      return { id: asProposalId(position), command: bytes }
    })
  }

  /** Handles a proposal of the last batch that Raft has not appended. */
  onRejected(id: ProposalId): void {
    const proposal = this.#proposing[id]
    if (proposal === undefined) return
    if (proposal.connection === NO_CONNECTION) proposal.onRejected?.()
    else if (proposal.from === null) this.onLost(proposal.connection)
    else this.#services.sendRejected(proposal.from, proposal.connection)
  }

  /** Records that an entry was applied, in case it is a pending command of one of our clients. */
  onApplied(command: ZnodeCommand): void {
    const { owner } = command
    if (owner === null || owner.member !== this.#memberNumber) return
    if (isOpening(command) && !this.#openings.delete(owner.connection)) return // the command was sent twice
    const count = this.#pending.get(owner.connection)
    if (count === undefined) return
    if (count === 1) this.#pending.delete(owner.connection)
    else this.#pending.set(owner.connection, count - 1)
  }

  /**
   * Handles a change of leader. `leader` is null while there is none. Commands sent to the previous leader
   * may still be committed and applied.
   */
  onLeaderChange(leader: RaftMemberId | null, term: Term): void {
    this.#isLeader = leader === this.#self
    this.#leaderless = leader === null
    if (leader === null) return
    const known = this.#leadership
    if (known?.leader !== leader || known.term !== term) {
      this.#leadership = { leader, term }
      this.#treatPendingAsLost()
    }
    this.resendLostOpenings()
    for (const command of this.#unsent.splice(0)) this.forward(command)
  }

  /**
   * Called when messages to this peer may have been lost. If it is the leader, all commands that we forwarded
   * to it count as lost.
   */
  onLinkLost(peer: RaftMemberId): void {
    if (this.#leadership?.leader === peer) this.#treatPendingAsLost()
  }

  #treatPendingAsLost(): void {
    for (const connection of [...this.#pending.keys()]) this.onLost(connection)
  }

  /** Forgets a closed connection. Commands that it has sent may still be applied. */
  forgetConnection(connection: number): void {
    this.#pending.delete(connection)
    this.#openings.delete(connection)
    this.#lostOpenings.delete(connection)
    if (this.#unsent.length > 0)
      this.#unsent = this.#unsent.filter(({ owner }) => owner?.connection !== connection)
  }
}

const isOpening = ({ op }: ZnodeCommand): boolean =>
  op.type === 'create-session' || op.type === 'resume-session'

function decodeForwarded(bytes: Uint8Array): ZnodeCommand {
  try {
    return decodeZnodeCommand(bytes)
  } catch (cause) {
    if (cause instanceof JuteError) throw new FrameError('a forwarded command cannot be read', { cause })
    throw cause
  }
}
