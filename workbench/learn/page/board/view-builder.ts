/** Builds the view that the page displays from the present state of the simulated cluster. */
import { asKey } from '../../../../protocol/ids.ts'
import type { InFlightMessageView } from '../../../sim/kernel/in-flight-message.ts'
import {
  buildChainConfigViews,
  buildCoordinatorView,
  buildSessionViews,
  buildWatchCountViews,
  buildZnodeViews,
  newestZnodeTree,
} from './coordinator-view.ts'
import { buildMessageFieldViews } from './message-descriptions.ts'
import type { SimulationRun } from './run.ts'
import { buildProcessView, buildServerView } from './server-view.ts'
import { reuseUnchangedParts } from './structural-sharing.ts'
import { bytesToDisplayText } from './value-text.ts'
import {
  type ClientView,
  type CoordinatorView,
  MESSAGES_SHOWN_MAX,
  type MessageView,
  OPERATIONS_SHOWN_MAX,
  type SimulatedClusterView,
} from './view.ts'
import { buildWorkloadOperationViews } from './workload-view.ts'

const ANSWERS_SHOWN_MAX = 20

/** Builds the views of one run. Each view shares all unchanged parts with the previous view. */
export class SimulatedClusterViewBuilder {
  readonly #run: SimulationRun
  #view: SimulatedClusterView | null = null
  #messageViewsById = new Map<number, MessageView>()
  #lastZxid = -1
  #lastActionCount = -1

  constructor(run: SimulationRun) {
    this.#run = run
  }

  build(): SimulatedClusterView {
    const run = this.#run
    const previous = this.#view
    const { atMs, events } = run
    const actionCount = run.actions.length
    if (
      previous !== null &&
      previous.atMs === atMs &&
      previous.events === events &&
      this.#lastActionCount === actionCount
    )
      return previous
    this.#lastActionCount = actionCount
    const { cluster } = run
    const messages = this.#buildMessageViews()
    const next: SimulatedClusterView = {
      atMs,
      events,
      servers: cluster.servers.map((server) => buildServerView(server, run.startUs)),
      coordinators: this.#buildCoordinatorViews(),
      clients: this.#buildClientViews(),
      configs: buildChainConfigViews(cluster),
      messages: messages.shown,
      messagesHidden: messages.hidden,
      links: cluster.network.faults(),
      ...this.#buildTreeViews(previous),
      watches: buildWatchCountViews(cluster),
      answers: run.session.answers.slice(-ANSWERS_SHOWN_MAX),
      caption: run.caption,
    }
    this.#view = reuseUnchangedParts(previous, next)
    return this.#view
  }

  #buildCoordinatorViews(): CoordinatorView[] {
    const { cluster } = this.#run
    return cluster.coordinators.flatMap((coordinator) => {
      const process = cluster.process(coordinator.name)
      if (process === null) return []
      const manages = cluster.managers.get(coordinator.name)?.status().leads === true
      return [buildCoordinatorView(coordinator, process, manages)]
    })
  }

  #buildClientViews(): ClientView[] {
    const run = this.#run
    return [...run.visitorClients.values()].map(({ client, operations }) => {
      const fromVisitor = operations.slice(-OPERATIONS_SHOWN_MAX)
      const { process } = client
      const mirrored = client.mirrored(asKey('x'))
      const view: Omit<ClientView, 'operations'> = {
        ...buildProcessView(process),
        ...(mirrored && {
          mirror: { value: bytesToDisplayText(mirrored.value), state: mirrored.isClean ? 'clean' : 'dirty' },
        }),
      }
      if (!run.options.workload) return { ...view, operations: fromVisitor }
      const fromWorkload = buildWorkloadOperationViews(run.cluster.history.events, process.name, run.startUs)
      const all = [...fromWorkload, ...fromVisitor].sort((a, b) => a.calledMs - b.calledMs)
      return { ...view, operations: all.slice(-OPERATIONS_SHOWN_MAX) }
    })
  }

  /**
   * Builds the views of the coordinators' znodes and sessions. The tree is large and seldom changes, so the
   * previous views are reused if possible.
   */
  #buildTreeViews(previous: SimulatedClusterView | null): Pick<SimulatedClusterView, 'znodes' | 'sessions'> {
    const tree = newestZnodeTree(this.#run.cluster)
    if (tree === null) return { znodes: previous?.znodes ?? [], sessions: previous?.sessions ?? [] }
    if (previous !== null && tree.zxid === this.#lastZxid)
      return { znodes: previous.znodes, sessions: previous.sessions }
    this.#lastZxid = tree.zxid
    return { znodes: buildZnodeViews(tree), sessions: buildSessionViews(tree) }
  }

  #buildMessageViews(): { shown: MessageView[]; hidden: number } {
    const run = this.#run
    const messagesInFlight = run.cluster.network.messagesInFlight()
    messagesInFlight.sort((a, b) => a.id - b.id)
    const shown =
      messagesInFlight.length <= MESSAGES_SHOWN_MAX
        ? messagesInFlight
        : this.#oldestNonRoutine(messagesInFlight)
    const views = shown.map((inFlight) => this.#buildMessageView(inFlight))
    this.#messageViewsById = new Map(views.map((view) => [view.id, view]))
    return { shown: views, hidden: messagesInFlight.length - shown.length }
  }

  #oldestNonRoutine(messagesInFlight: readonly InFlightMessageView[]): InFlightMessageView[] {
    const nonRoutine = messagesInFlight.filter((inFlight) => !this.#run.messages.describe(inFlight).routine)
    return nonRoutine.slice(0, MESSAGES_SHOWN_MAX)
  }

  /** Only a message's time of arrival and its `held` can change, so the rest of its view is built once. */
  #buildMessageView(inFlight: InFlightMessageView): MessageView {
    const { startUs } = this.#run
    const held = inFlight.held === 'user' ? 'visitor' : inFlight.held
    const dueMs = inFlight.dueUs === null ? null : (inFlight.dueUs - startUs) / 1000
    const cached = this.#messageViewsById.get(inFlight.id)
    if (cached !== undefined)
      return cached.dueMs === dueMs && cached.held === held ? cached : { ...cached, dueMs, held }
    const { name, plane, label, kind, tone, sign, routine } = this.#run.messages.describe(inFlight)
    return {
      id: inFlight.id,
      from: inFlight.from,
      to: inFlight.to,
      name,
      plane,
      label,
      kind,
      tone,
      sign,
      fields: buildMessageFieldViews(inFlight),
      sentMs: (inFlight.sentUs - startUs) / 1000,
      dueMs,
      held,
      routine,
    }
  }
}
