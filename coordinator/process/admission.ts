/**
 * Keeps a coordinator whose data directory is not admitted (raft/directories.ts) out of Raft. Each payload
 * names the sender's directory, and the one that the sender's log admits for the receiver. Both ends check:
 * - A member answers no request if the sender's log has not admitted the member's directory.
 * - A member counts no reply from a directory that its own log has not admitted.
 *
 * A request from a directory that our log has not admitted is still handled. Our log may be old, and the
 * sender is a candidate or a leader only if its own log admits it.
 */
import type { Logger } from '../../runtime/logger.ts'
import { admittedDirectory, NO_DIRECTORY, notePeerDirectory } from '../raft/directories.ts'
import type { RaftMemberId } from '../raft/ids.ts'
import type { RaftMessageType } from '../raft/messages.ts'
import type { RaftNodeState } from '../raft/state.ts'
import { NO_ENSEMBLE_ID } from './ensemble.ts'
import type { CoordinatorMessage, CoordinatorMessageBatch } from './peer-messages.ts'
import { type AdmissionProblem, describeAdmissionProblem } from './status.ts'

/** A message without effect. It is sent only to deliver its payload's header, or to open a connection. */
export const GREETING: CoordinatorMessage = { type: 'heard', sessions: [] }

/**
 * The kind of each Raft message. `election` and `replication` are requests. A `read` message is handled
 * whichever directories the two members have.
 */
const RAFT_MESSAGE_KINDS = {
  'pre-vote-request': 'election',
  'vote-request': 'election',
  'timeout-now': 'election',
  'append-entries': 'replication',
  'snapshot-chunk': 'replication',
  'pre-vote-reply': 'election-reply',
  'vote-reply': 'election-reply',
  'append-reply': 'replication-reply',
  'snapshot-reply': 'replication-reply',
  'read-index-request': 'read',
  'read-index-reply': 'read',
} as const satisfies Record<RaftMessageType, string>

const kindOf = (message: CoordinatorMessage) =>
  message.type === 'raft' ? RAFT_MESSAGE_KINDS[message.message.type] : null

interface ScreenedBatch {
  /** The messages that may be handled. */
  readonly messages: readonly CoordinatorMessage[]
  /** Whether the sender has not admitted our directory. */
  readonly isOwnDirectoryRejected: boolean
  /** Whether the sender needs a payload from us, to learn our directory or that the ensemble exists. */
  readonly needsGreeting: boolean
}

export class AdmissionGuard {
  readonly #raft: RaftNodeState
  readonly #logger: Logger
  /** Whether any payload has carried the id of an ensemble. */
  #hasMetEnsemble = false
  #problem: AdmissionProblem | null = null
  readonly #loggedProblems = new Set<AdmissionProblem>()
  /** The last wrong directory that was logged for each member. */
  readonly #loggedDirectories = new Map<RaftMemberId, string>()

  constructor(raft: RaftNodeState, logger: Logger) {
    this.#raft = raft
    this.#logger = logger
  }

  /** Why this member takes no part in Raft, or null if it does. */
  get problem(): AdmissionProblem | null {
    return this.#raft.leader === null ? this.#problem : null
  }

  /** Whether this member has no log, and knows of no ensemble. Only then may it take part in founding one. */
  get mayFoundEnsemble(): boolean {
    return this.#raft.log.last === 0 && !this.#hasMetEnsemble
  }

  /**
   * Decides which messages of a batch may be handled. It also records the sender's directory, and updates
   * `problem`.
   *
   * @param own - our ensemble's id (or `NO_ENSEMBLE_ID`), and whether our log lists the sender.
   */
  screen(
    from: RaftMemberId,
    batch: CoordinatorMessageBatch,
    own: { readonly ensembleId: string; readonly isSenderMember: boolean },
  ): ScreenedBatch {
    const raft = this.#raft
    const { ensembleId, directories } = batch
    if (directories !== undefined) notePeerDirectory(raft, from, directories.sender)
    if (ensembleId !== NO_ENSEMBLE_ID) this.#hasMetEnsemble = true
    const isSenderAdmitted = this.#isAdmitted(from, batch)
    const isSenderUnawareOfEnsemble = own.ensembleId !== NO_ENSEMBLE_ID && ensembleId === NO_ENSEMBLE_ID
    // Members with emptied disks may be founding another ensemble, whose entries must not get into our log.
    if (isSenderUnawareOfEnsemble && !(isSenderAdmitted && own.isSenderMember))
      return { messages: [], isOwnDirectoryRejected: false, needsGreeting: true }

    // The directory that the sender's log admits for us. If it is not ours, we answer no request.
    const admittedForUs = directories?.receiver ?? null
    // Mutant: emptied-member-answers
    const isOwnDirectoryRejected = admittedForUs !== null && admittedForUs !== raft.directory
    // A member with an empty log skips the elections of an existing ensemble if the sender admits no
    // directories. That sender cannot tell whether this is our first start, or we have lost our disk.
    // Mutant: empty-log-votes
    const skipsElections = admittedForUs === null && raft.log.last === 0 && !this.mayFoundEnsemble
    if (isOwnDirectoryRejected || skipsElections) this.#noteProblem(batch, admittedForUs)
    else this.#problem = null

    const messages = batch.messages.filter((message) => {
      const kind = kindOf(message)
      if (skipsElections && (kind === 'election' || kind === 'election-reply')) return false
      if (kind === 'election' || kind === 'replication') return !isOwnDirectoryRejected
      if (kind === 'election-reply' || kind === 'replication-reply') return isSenderAdmitted
      return true
    })
    // If we drop the sender's requests, it gets no reply from which it could learn our directory.
    const mustNameOwnDirectory = isOwnDirectoryRejected && messages.length < batch.messages.length
    const needsGreeting = isSenderUnawareOfEnsemble || mustNameOwnDirectory
    return { messages, isOwnDirectoryRejected, needsGreeting }
  }

  /** Whether our log admits the sender's directory, or names none. A wrong directory is logged once. */
  #isAdmitted(from: RaftMemberId, { directories }: CoordinatorMessageBatch): boolean {
    const admitted = admittedDirectory(this.#raft, from)
    // Mutant: emptied-member-counts
    if (admitted === null || admitted === directories?.sender) return true
    if (directories === undefined) return false
    if (admitted !== NO_DIRECTORY && this.#loggedDirectories.get(from) !== directories.sender) {
      this.#loggedDirectories.set(from, directories.sender)
      this.#logger.warn(
        { member: from },
        'a member has another data directory than the one that our log admits, so its votes do not count. `catenary health` says what to do',
      )
    }
    return false
  }

  /** Sets `problem`, and logs each kind of problem once. */
  #noteProblem({ ensembleId, messages }: CoordinatorMessageBatch, admittedForUs: string | null): void {
    // If we have a log, only a leader's message shows a problem, because any other sender may be behind.
    const isFromLeader = messages.some((message) => kindOf(message) === 'replication')
    if (!isFromLeader && (this.#raft.log.last > 0 || ensembleId === NO_ENSEMBLE_ID)) return
    // We are waiting if the sender admits no directory for us yet, and refused if it admits another one.
    const problem = admittedForUs === null || admittedForUs === NO_DIRECTORY ? 'waiting' : 'refused'
    // Only a leader can withdraw a refusal.
    if (problem === 'waiting' && this.#problem === 'refused' && !isFromLeader) return
    this.#problem = problem
    if (this.#loggedProblems.has(problem)) return
    this.#loggedProblems.add(problem)
    const text = `this coordinator ${describeAdmissionProblem(problem)}`
    if (problem === 'refused') this.#logger.error({}, text)
    else this.#logger.info({}, text)
  }
}
