/**
 * The work that the ensemble's leader starts itself. It founds a new ensemble, stores the list of
 * members, admits their directories, carries out a `reconfig`, expires sessions and znodes, and raises the
 * zxid. All of this goes through the log.
 */
import { admitsDirectories, withKnownDirectories, withNextDirectory } from '../raft/directories.ts'
import { NO_LOG_INDEX } from '../raft/ids.ts'
import { newestMembership, type RaftMember } from '../raft/membership.ts'
import type { ZnodeCommandResult } from '../znodes/apply.ts'
import { TREE_AND_CONNECTION_LIMITS } from '../znodes/limits.ts'
import { expiredZnodePaths } from '../znodes/reaper.ts'
import type { CommandForwarder } from './forwarder.ts'
import { type CoordinatorPorts, initialRaftMember, raftMemberWithPorts } from './member-addresses.ts'
import type { CoordinatorMemberEnvironment } from './member-environment.ts'
import type { CoordinatorMemberSettings } from './options.ts'
import type { RaftHost } from './raft-host.ts'
import { EnsembleReconfigurer, mayChangeMembers } from './reconfigurer.ts'
import type { LeaderSessionExpirer } from './session-expirer.ts'
import type { CoordinatorStateMachine } from './state-machine.ts'
import { dueZxidFloor } from './zxid-floor.ts'

/** How often the leader looks for expired container and TTL znodes. */
const DEFAULT_CONTAINER_CHECK_MS = 60_000
const DEFAULT_RECONFIG_TIMEOUT_MS = 30_000
/** A follower that lacks the newest membership is told the leader's address at this interval. */
const ADDRESS_INTERVAL_TICKS = 10

interface LeaderParts {
  readonly settings: CoordinatorMemberSettings
  readonly environment: CoordinatorMemberEnvironment
  readonly machine: CoordinatorStateMachine
  readonly sessionExpirer: LeaderSessionExpirer
  readonly forwarder: CommandForwarder
  readonly raftHost: RaftHost
}

export class LeaderDuties {
  readonly #parts: LeaderParts
  readonly #reconfigurer: EnsembleReconfigurer
  /** When this leader last looked for expired container and TTL znodes. */
  #reapedAtMs = 0
  #ticks = 0
  /** Whether a tick has passed since the last check for expired sessions. */
  #isExpiryCheckDue = false
  /**
   * The Raft term in which this coordinator last proposed the founding entry, which gives a new ensemble its
   * id and secret. It is null again if Raft has rejected that entry.
   */
  #foundedInTerm: number | null = null
  /** The ports of the only member of an ensemble, until they have been compared with those in the log. */
  #ownPorts: CoordinatorPorts | null = null

  constructor(parts: LeaderParts) {
    this.#parts = parts
    const { reconfigTimeoutMs = DEFAULT_RECONFIG_TIMEOUT_MS } = parts.settings
    this.#reconfigurer = new EnsembleReconfigurer(reconfigTimeoutMs)
  }

  /**
   * Schedules a log entry with the ports of an ensemble's only member. They may differ at each start, and
   * clients and later members learn them from the log.
   */
  storePorts(ports: CoordinatorPorts): void {
    this.#ownPorts = ports
  }

  onApplied({ reconfig }: ZnodeCommandResult): void {
    if (reconfig?.type === 'ended') this.#reconfigurer.onReconfigEnded()
  }

  onTick(nowMs: number): void {
    this.#isExpiryCheckDue = true
    this.#ticks += 1
    if (this.#ticks % ADDRESS_INTERVAL_TICKS === 0) this.#sendAddress()
    this.#raiseZxid()
    const { settings, environment, machine, forwarder, raftHost } = this.#parts
    const { containerCheckMs = DEFAULT_CONTAINER_CHECK_MS } = settings
    if (raftHost.raft.role.type !== 'leader' || nowMs - this.#reapedAtMs < containerCheckMs) return
    this.#reapedAtMs = nowMs
    forwarder.reap(
      expiredZnodePaths(machine.tree, environment.wallMs(), TREE_AND_CONNECTION_LIMITS.reapedPerCheckMax),
    )
  }

  /** Proposes to raise the zxid, at each tick until that is applied. A second such entry has no effect. */
  #raiseZxid(): void {
    const { machine, forwarder, raftHost } = this.#parts
    const floor = raftHost.raft.role.type === 'leader' ? dueZxidFloor(machine.tree) : null
    if (floor !== null) forwarder.raiseZxid(floor)
  }

  /**
   * Sends the leader's address to the followers that lack the newest membership. A follower that was down
   * while the leader joined or moved could otherwise never answer, and so would never get that membership.
   */
  #sendAddress(): void {
    const { role, memberships, self } = this.#parts.raftHost.raft
    if (role.type !== 'leader') return
    const { index, members } = newestMembership(memberships)
    // A leader that removes itself is listed only in the previous membership.
    const own = [...members, ...(memberships.at(-2)?.members ?? [])].find(({ id }) => id === self)
    for (const [follower, { match }] of role.progress)
      if (own !== undefined && match < index)
        this.#parts.environment.peers.send(follower, { type: 'address', address: own.address })
  }

  /**
   * Runs at the end of an event loop iteration, after the sockets have been read. So a session whose packet
   * has just arrived is not expired by mistake.
   */
  onIterationEnd(nowMs: number): void {
    if (this.#isExpiryCheckDue) {
      this.#isExpiryCheckDue = false
      this.#parts.forwarder.expire(this.#parts.sessionExpirer.takeExpired(nowMs))
    }
    this.#foundEnsemble()
    this.#changeMembers(nowMs)
  }

  /** Proposes the founding entry of a new ensemble, with the random secret that all members share. */
  #foundEnsemble(): void {
    const { machine, environment, forwarder, raftHost } = this.#parts
    const { role, commit, term } = raftHost.raft
    if (machine.ensemble !== null || role.type !== 'leader') return
    // Wait until the first entry of our own term is committed. Only then have we applied all earlier entries,
    // and know that no earlier leader has already chosen the ensemble's id and secret.
    if (commit < role.noopIndex || this.#foundedInTerm === term) return
    this.#foundedInTerm = term
    forwarder.foundEnsemble(environment.crypto.newEnsemble(), () => {
      this.#foundedInTerm = null
    })
  }

  /** Proposes at most one change of the members: their addresses, else an admission, else a `reconfig`. */
  #changeMembers(nowMs: number): void {
    const { settings, machine, forwarder, raftHost } = this.#parts
    const { role, commit, memberships } = raftHost.raft
    if (role.type !== 'leader') return
    const { index, members } = newestMembership(memberships)
    // A leader may change the members only after it has also committed an entry of its own term.
    const isMembershipCommitted = commit >= Math.max(index, role.noopIndex)
    if (index === NO_LOG_INDEX) {
      // The log has no membership yet, so store the one from the settings.
      if (!isMembershipCommitted) return
      const founders = settings.members.map(initialRaftMember)
      return raftHost.changeMembership(this.#takeOwnPorts(founders) ?? founders)
    }
    const withNewPorts = isMembershipCommitted ? this.#takeOwnPorts(members) : null
    if (withNewPorts !== null) return raftHost.changeMembership(withNewPorts)
    const withAdmission = mayChangeMembers(raftHost.raft, role) ? this.#nextAdmission(members) : null
    if (withAdmission !== null) return raftHost.changeMembership(withAdmission)
    const step = this.#reconfigurer.next(raftHost.raft, machine.tree.reconfig, nowMs)
    if (step?.type === 'change') raftHost.changeMembership(step.members)
    else if (step?.type === 'abandon') forwarder.abandonReconfig(() => this.#reconfigurer.onAbandonRejected())
  }

  /** Returns the membership that admits further directories, if one is due. */
  #nextAdmission(members: readonly RaftMember[]): readonly RaftMember[] | null {
    const { machine, raftHost } = this.#parts
    // Until the ensemble has its id, a member of another ensemble would look like a new member.
    if (machine.ensemble === null) return null
    if (admitsDirectories(members)) return withNextDirectory(raftHost.raft)
    return withKnownDirectories(raftHost.raft, members)
  }

  /**
   * Returns the sole member with the ports that `storePorts` was given, and forgets those ports. Returns null
   * if that changes nothing.
   */
  #takeOwnPorts(members: readonly RaftMember[]): readonly RaftMember[] | null {
    const ports = this.#ownPorts
    this.#ownPorts = null
    const [sole] = members
    if (ports === null || sole === undefined || members.length > 1) return null
    const updated = raftMemberWithPorts(sole, ports)
    return updated === sole ? null : [updated]
  }
}
