/**
 * Carries out this node's steps towards the wanted ensemble. It looks at the ensemble after every change,
 * and remembers nothing about earlier steps. Each `reconfig` names the version that it was planned for, so of
 * two nodes that want to add the last coordinator, only one succeeds. `ensemble-step.ts` chooses the steps.
 */

import type { Logger } from 'pino'
import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import { readClusterOptions } from '../../coordinator/manager-process/cluster-znode.ts'
import { rowToEnsembleMember } from '../../coordinator/process/fetch-members.ts'
import {
  type EnsembleRow,
  formatEnsembleRow,
  parseEnsembleConfig,
  placeholderElectionPort,
} from '../../coordinator/znodes/ensemble-rows.ts'
import { ENSEMBLE_CONFIG_PATH } from '../../coordinator/znodes/reconfig.ts'
import { bracketedHost } from '../../protocol/address.ts'
import { unreachable } from '../../protocol/invariants.ts'
import { asError } from '../../runtime/as-error.ts'
import { CLUSTER_ZNODE_PATHS } from '../../runtime/cluster-znodes.ts'
import type { CoordinatorSecurityOptions } from '../../runtime/node-control-environment.ts'
import { createDirectoryDurably } from '../../storage/files/node-storage.ts'
import { childrenOf } from './cluster/cluster-metadata.ts'
import type { CoordinatorChildProcess } from './coordinator-child.ts'
import {
  chooseEnsembleStep,
  coordinatorsToRemember,
  type EnsembleStep,
  type EnsembleView,
  isSameCoordinator,
} from './ensemble-step.ts'
import type { NodeDirectory } from './node-directory.ts'
import { addToRoster, OutdatedCopyError, readEnsembleAndRoster } from './roster.ts'
import { countWorkingCoordinators } from './sessions.ts'

interface ReconcilerParts {
  /** This node's number, which is also that of its coordinator. */
  readonly number: number
  readonly client: CoordinatorClient
  readonly access: CoordinatorSecurityOptions
  readonly directory: NodeDirectory
  readonly child: CoordinatorChildProcess
  readonly logger: Logger
  /** Prints a message for the operator. */
  readonly say: (text: string) => void
  /** Called once, when the roster says that an operator has removed this node. */
  readonly onRemoved: () => void
  /** Called once, when the roster shows that this directory is a clone that a move has left behind. */
  readonly onClone: (message: string) => void
}

const RETRY_MS = 500

export class EnsembleReconciler {
  /** The ensemble, as last read. */
  view: EnsembleView | null = null
  /** The step that this node has yet to take, as of `view`. */
  #step: EnsembleStep | null = null
  readonly #parts: ReconcilerParts
  #timer: NodeJS.Timeout | undefined
  #isWorking = false
  #needsAnotherRound = false
  #isStopped = false
  #lastLoggedError = ''

  constructor(parts: ReconcilerParts) {
    this.#parts = parts
    parts.client.watchData(ENSEMBLE_CONFIG_PATH, (znode) => {
      const config = znode && parseEnsembleConfig(new TextDecoder().decode(znode.data))
      if (config === null || this.#isStopped) return
      // Store the addresses at once, because a round may wait long for its `reconfig`.
      this.#storeAddresses(config.rows)
      void this.#reconcile()
    })
    const onChange = () => {
      if (!this.#isStopped) void this.#reconcile()
    }
    for (const path of [CLUSTER_ZNODE_PATHS.nodes, CLUSTER_ZNODE_PATHS.cluster])
      parts.client.watchData(path, onChange)
    parts.client.watchChildren(CLUSTER_ZNODE_PATHS.drain, onChange)
    parts.child.onLoss = onChange
  }

  /** Why this node is not synced. Null if its coordinator has caught up, or if it has none and needs none. */
  get whyUnsynced(): string | null {
    const reason = this.#parts.child.whyUnsynced
    if (reason !== null) return `its coordinator: ${reason}`
    if (this.view === null) return 'it has not read the members of the ensemble yet'
    return this.#step === null ? null : 'the members of the ensemble are being changed'
  }

  stop(): void {
    this.#isStopped = true
    clearTimeout(this.#timer)
  }

  #storeAddresses(rows: readonly EnsembleRow[]): void {
    const { directory, number } = this.#parts
    try {
      directory.update({ coordinators: coordinatorsToRemember(rows, { ...directory.state, number }) })
    } catch (error) {
      this.#logErrorOnce(error) // the next round tries again
    }
  }

  /** Runs a round, and schedules the next one. A call during a round only asks for another round. */
  async #reconcile(): Promise<void> {
    this.#needsAnotherRound = true
    if (this.#isWorking) return
    clearTimeout(this.#timer)
    this.#isWorking = true
    this.#needsAnotherRound = false
    const isDone = await this.#round().catch((error: unknown) => {
      this.#logErrorOnce(error)
      return false
    })
    this.#isWorking = false
    if (this.#isStopped || (isDone && !this.#needsAnotherRound)) return
    this.#timer = setTimeout(() => void this.#reconcile(), this.#needsAnotherRound ? 0 : RETRY_MS)
  }

  /**
   * Reads the ensemble, and takes one step. Stops the reconciler if this node is removed, or is a clone.
   * @returns true if there was no step to take, or the reconciler has stopped.
   */
  async #round(): Promise<boolean> {
    const { client, directory, number } = this.#parts
    try {
      await addToRoster(client, directory.state)
    } catch (error) {
      if (!(error instanceof OutdatedCopyError) || this.#isStopped) throw error
      this.stop()
      this.#parts.onClone(error.message) // the check of `#isStopped` below ends this round
    }
    const { config, roster } = await readEnsembleAndRoster(client)
    const [cluster, registered, drained] = await Promise.all([
      readClusterOptions(client),
      childrenOf(client, CLUSTER_ZNODE_PATHS.servers),
      childrenOf(client, CLUSTER_ZNODE_PATHS.drain),
    ])
    if (this.#isStopped) return true
    if (roster.some(({ id, isRemoved }) => id === directory.state.id && isRemoved)) {
      directory.update({ isRemoved: true, coordinator: 'removed' })
      this.stop()
      this.#parts.onRemoved()
      return true
    }
    const view = { rows: config.rows, roster, options: cluster?.options ?? {}, registered, drained }
    this.#updateDirectory(config.rows)
    const hasLostCoordinator = this.#parts.child.loss !== null
    const step = chooseEnsembleStep(view, { ...directory.state, number, hasLostCoordinator })
    this.view = view
    this.#step = step
    if (step !== null) await this.#takeStep(step, view, config.version)
    return step === null
  }

  /** Stores the coordinators' addresses, and forgets completed moves. */
  #updateDirectory(rows: readonly EnsembleRow[]): void {
    const { directory, number } = this.#parts
    const members = rows.map(rowToEnsembleMember)
    directory.update({
      coordinators: coordinatorsToRemember(rows, { ...directory.state, number }),
      movedCoordinators: directory.state.movedCoordinators.filter(({ from }) =>
        members.some((member) => isSameCoordinator(from, member)),
      ),
    })
  }

  /**
   * Carries out a step, unless too few coordinators work for it. A later round then chooses it again.
   * @param version - the version of the ensemble's configuration for which the step was chosen.
   */
  async #takeStep(step: EnsembleStep, { rows }: EnsembleView, version: number): Promise<void> {
    const { client, directory, child, say } = this.#parts
    switch (step.type) {
      case 'add':
        return void (await client.reconfig({ joining: formatEnsembleRow(this.#learnerRow), version }))
      case 'move': {
        const joining = formatEnsembleRow({ ...this.#learnerRow, role: step.role })
        return void (await client.reconfig({ joining, version }))
      }
      case 'start':
        // Create the directory first. Otherwise a crash could leave a member without one, which counts
        // as lost.
        createDirectoryDurably(directory.coordinatorPath, 0o700)
        directory.update({ coordinator: 'member' })
        return child.start()
      case 'promote': {
        // The leader promotes one learner at a time. If the second were dead, two voters would remain.
        if ((await this.#countWorking(step.learners)) < step.learners.length) return
        const joining = step.learners
          .map((row) => formatEnsembleRow({ ...row, role: 'participant' }))
          .join(',')
        return void (await client.reconfig({ joining, version }))
      }
      case 'remove': {
        const voters = rows.filter(({ role }) => role === 'participant')
        const others = voters.filter(({ number }) => number !== step.number)
        if ((await this.#countWorking(others)) <= voters.length / 2) return
        return void (await client.reconfig({ leaving: String(step.number), version }))
      }
      case 'retire': {
        await child.stop()
        const aside = directory.setCoordinatorAside()
        directory.update({ coordinator: 'none' })
        if (aside !== null)
          say(
            `This node's coordinator was removed from the ensemble, and has stopped. Its files are in ${aside}.`,
          )
        return
      }
      default:
        return unreachable(step)
    }
  }

  /** This node's coordinator as a learner, which ZooKeeper's format calls an `observer`. */
  get #learnerRow(): EnsembleRow {
    const { host, ports } = this.#parts.directory.state
    return {
      number: this.#parts.number,
      host: bracketedHost(host),
      peerPort: ports['peer-port'],
      electionPort: placeholderElectionPort(ports['peer-port']),
      role: 'observer',
      clientHost: bracketedHost(host),
      clientPort: ports['coordinator-port'],
    }
  }

  #countWorking(rows: readonly EnsembleRow[]): Promise<number> {
    const { access, directory } = this.#parts
    return countWorkingCoordinators(rows, { access, clusterId: directory.state.clusterId })
  }

  /** Logs an error, except for a repetition, a race with another node, or a lost connection. */
  #logErrorOnce(error: unknown): void {
    const isNormal = isCoordinatorError(
      error,
      'BAD_VERSION',
      'RECONFIG_IN_PROGRESS',
      'CONNECTION_LOSS',
      'SESSION_EXPIRED',
      'CLOSED',
    )
    const { message: reason } = asError(error)
    if (isNormal || reason === this.#lastLoggedError) return
    this.#lastLoggedError = reason
    this.#parts.logger.warn({ reason }, 'cannot check or update the members of the ensemble; trying again')
  }
}
