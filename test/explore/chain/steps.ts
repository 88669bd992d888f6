import type { ReplicaEvent } from '../../../chain/events.ts'
import { NON_USER_SESSION_OWNER } from '../../../protocol/access.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { ChainMessage } from '../../../protocol/chain-messages.ts'
import {
  asMillis,
  asRequestId,
  asSeq,
  asServerId,
  type LogPosition,
  type ServerId,
} from '../../../protocol/ids.ts'
import { deepFreeze } from '../../../workbench/sim/deep-freeze.ts'
import type { StringInterner } from '../../../workbench/sim/interner.ts'
import { checkEntrySurvivesPowerCut } from '../../../workbench/sim/rules/committed-entries.ts'
import { serializePlainData } from '../canonical.ts'
import { GuaranteeViolationError } from '../search.ts'
import { ACTION_KIND } from './actions.ts'
import { DELETING_WRITE } from './checker.ts'
import { printEffects, printEvent } from './describe.ts'
import type { ChainModelTables, EnabledActions } from './enabled-actions.ts'
import {
  MODEL_KEY,
  type ServerEffects,
  type ServerEvent,
  type ServerSummary,
  TIME_STEP_MS,
} from './server.ts'
import {
  CLOCK_JUMP_BUDGET_SHIFT,
  CRASH_BUDGET_SHIFT,
  EXPIRED_FLAGS_SHIFT,
  FLIP_BUDGET_SHIFT,
  PARTITION_BUDGET_SHIFT,
  RESTART_BUDGET_SHIFT,
  remainingBudget,
  stateValueAt,
  TIME_STEP_BUDGET_SHIFT,
} from './state-layout.ts'

/** The packet that tells a server that a link is down. */
const DOWN = 0

/** Applies one action at a time to a state of the model, and stores the resulting state in `next`. */
export class ChainActionExecutor {
  readonly next: Int32Array
  /** Lines that describe the current step, or null if no description is wanted. */
  #lines: string[] | null = null
  readonly #parts: ChainModelTables
  readonly #possible: EnabledActions
  readonly #packets: StringInterner<ChainMessage | null>
  readonly #tellings = new WeakMap<ChainConfig, number>()

  constructor(
    parts: ChainModelTables,
    possible: EnabledActions,
    packets: StringInterner<ChainMessage | null>,
  ) {
    this.#parts = parts
    this.#possible = possible
    this.#packets = packets
    this.next = new Int32Array(parts.row.width)
  }

  // Getters and setters for parts of the state that several kinds of action change.

  get #tree(): number {
    return stateValueAt(this.next, this.#parts.row.treeAt)
  }
  set #tree(tree: number) {
    this.next[this.#parts.row.treeAt] = tree
  }
  get #checked(): number {
    return stateValueAt(this.next, this.#parts.row.checkAt)
  }
  set #checked(checked: number) {
    this.next[this.#parts.row.checkAt] = checked
  }
  get #budget(): number {
    return stateValueAt(this.next, this.#parts.row.budgetAt)
  }
  set #budget(budget: number) {
    this.next[this.#parts.row.budgetAt] = budget
  }

  get #count(): number {
    return this.#parts.ids.length
  }

  #server(server: number): ServerSummary {
    return this.#parts.locals.summary(stateValueAt(this.next, server))
  }

  #id(server: number): ServerId {
    return this.#parts.ids[server] ?? asServerId('nobody')
  }

  /** @throws {Broken} or a `Violation`, if the action violates a guarantee. */
  perform(state: Int32Array, action: number, lines: string[] | null = null): void {
    const { next } = this
    this.#lines = lines
    next.set(state)
    const { row, coordinator } = this.#parts
    const [a, b] = [(action >> 8) & 255, action & 255]
    switch (action >> 16) {
      case ACTION_KIND.DELIVER:
        this.#deliver(a, b)
        break
      case ACTION_KIND.LOSE:
        this.#lose(a, b)
        break
      case ACTION_KIND.SYNC:
        this.#do(a, 'sync', { type: 'sync' })
        break
      case ACTION_KIND.FLUSH:
        this.#do(a, 'flush', { type: 'flush-store' })
        break
      case ACTION_KIND.TELL:
        this.#tell(a)
        break
      case ACTION_KIND.PLAN:
        this.#plan()
        break
      case ACTION_KIND.EXPIRE:
        if (!this.#possible.mayExpire(next, a)) this.#spend(PARTITION_BUDGET_SHIFT)
        this.#tree = coordinator.expire(this.#tree, this.#id(a))
        break
      case ACTION_KIND.WRITE:
        this.#write(a)
        break
      case ACTION_KIND.READ:
        this.#read(a)
        break
      case ACTION_KIND.HOLD:
        next[row.holdsLeftAt] = stateValueAt(next, row.holdsLeftAt) - 1
        next[row.heldAt] = stateValueAt(next, row.heldAt) | (1 << a)
        return
      case ACTION_KIND.RELEASE:
        next[row.heldAt] = stateValueAt(next, row.heldAt) & ~(1 << a)
        return
      default:
        this.#fault(action >> 16, a, b)
    }
    this.#observe()
  }

  #fault(kind: number, a: number, b: number): void {
    switch (kind) {
      case ACTION_KIND.CRASH:
        this.#spend(CRASH_BUDGET_SHIFT)
        this.#crash(a)
        break
      case ACTION_KIND.PARTITION:
        this.#spend(PARTITION_BUDGET_SHIFT)
        this.#budget |= 1 << (EXPIRED_FLAGS_SHIFT + a)
        this.#step(a, 'expire-lease', { type: 'lease', untilMs: asMillis(0) })
        break
      case ACTION_KIND.START:
        this.#spend(RESTART_BUDGET_SHIFT)
        this.#do(a, `start${b}`, { type: 'start', choice: b })
        this.#register(a)
        break
      case ACTION_KIND.RENEW:
        this.#spend(RESTART_BUDGET_SHIFT)
        this.#do(a, 'renew', { type: 'new-session' })
        this.#register(a)
        break
      case ACTION_KIND.HASTY:
        this.#spend(CLOCK_JUMP_BUDGET_SHIFT)
        this.#pass(a)
        break
      case ACTION_KIND.DAMAGE:
        this.#spend(FLIP_BUDGET_SHIFT)
        this.#do(a, 'flip', { type: 'flip' })
        break
      case ACTION_KIND.TIME:
        if (remainingBudget(this.#budget, TIME_STEP_BUDGET_SHIFT) > 0) this.#spend(TIME_STEP_BUDGET_SHIFT)
        for (let i = 0; i < this.#count; i++) if (this.#server(i).up) this.#pass(i)
        break
      default:
        throw new RangeError(`no action ${kind}`)
    }
  }

  #spend(which: number): void {
    this.#budget -= 1 << which
  }

  #pass(server: number): void {
    this.#do(server, 'time', { type: 'time', ms: TIME_STEP_MS })
  }

  #deliver(from: number, to: number): void {
    const { queues, row } = this.#parts
    const queue = stateValueAt(this.next, row.link(from, to))
    const packet = queues.first(queue)
    this.next[row.link(from, to)] = queues.rest(queue)
    this.#move(to, this.#deliveryOf(from, packet))
  }

  /**
   * Drops the messages in flight on a broken link. Keeps the `DOWN` packet, which reports the break to the
   * receiver, and all later packets.
   */
  #lose(from: number, to: number): void {
    const { queues, row } = this.#parts
    const list = queues.list(stateValueAt(this.next, row.link(from, to)))
    this.next[row.link(from, to)] = queues.of(list.slice(list.indexOf(DOWN, 1)))
  }

  #deliveryOf(from: number, packet: number): number {
    return this.#parts.locals.arrival(from, packet, () => {
      const message = this.#packets.value(packet)
      const server = this.#id(from)
      const event: ReplicaEvent =
        message === null ? { type: 'peer-down', server } : { type: 'message', from: server, message }
      return { type: 'step', event: deepFreeze(event) }
    })
  }

  /** Delivers the newest chain configuration to a server, as its watch at the coordinator would. */
  #tell(server: number): void {
    const { config } = this.#parts.coordinator.tree(this.#tree)
    const event =
      this.#tellings.get(config) ??
      this.#parts.locals.event(`config ${serializePlainData(config)}`, () => ({
        type: 'step',
        event: { type: 'config', config },
      }))
    this.#tellings.set(config, event)
    this.#move(server, event)
  }

  #plan(): void {
    const planned = this.#parts.coordinator.planned(this.#tree)
    if (planned === null) return
    if (typeof planned === 'string') throw new GuaranteeViolationError(planned)
    this.#lines?.push(`    manager: ${planned.reason}`)
    this.#tree = this.#parts.coordinator.write(this.#tree, planned.config)
  }

  #register(server: number): void {
    const { incarnation, holds } = this.#server(server)
    this.#budget &= ~(1 << (EXPIRED_FLAGS_SHIFT + server))
    const registered = { server: this.#id(server), incarnation, holds }
    this.#tree = this.#parts.coordinator.register(this.#tree, registered)
  }

  #write(server: number): void {
    const { id, write } = this.#parts.checker.sendWrite(this.#checked)
    this.#checked = id
    const value = Uint8Array.of(write)
    const deletes = this.#parts.scope.flips > 0 && write === DELETING_WRITE
    this.#step(server, `write ${write}`, {
      type: 'write',
      request: asRequestId(write),
      owner: NON_USER_SESSION_OWNER,
      identity: null,
      command: deletes
        ? { type: 'delete', key: MODEL_KEY, condition: null }
        : { type: 'put', key: MODEL_KEY, value, expiry: { type: 'keep' }, condition: null },
    })
  }

  #read(server: number): void {
    const { id, request } = this.#parts.checker.sendRead(this.#checked)
    this.#checked = id
    this.#step(server, `read ${request}`, {
      type: 'read',
      request: asRequestId(request),
      command: { type: 'get', keys: [MODEL_KEY] },
      options: { consistency: { type: 'strong' }, atLeast: asSeq(0) },
    })
  }

  /**
   * Crashes a server. Some messages that it has sent may still arrive; then its peers learn that the link is
   * down.
   */
  #crash(server: number): void {
    const { waiting } = this.#server(server)
    this.#do(server, 'crash', { type: 'crash' })
    this.#checked = this.#parts.checker.lose(this.#checked, (one) => waiting.includes(one))
    for (let other = 0; other < this.#count; other++) {
      if (other === server) continue
      this.next[this.#parts.row.link(other, server)] = 0
      if (this.#server(other).up) this.#post(server, other, DOWN)
    }
  }

  #post(from: number, to: number, packet: number): void {
    const link = this.#parts.row.link(from, to)
    this.next[link] = this.#parts.queues.push(stateValueAt(this.next, link), packet)
  }

  // Events.

  /** Hands an event to a replica, as one iteration of its server. */
  #step(server: number, name: string, event: ReplicaEvent): void {
    this.#move(
      server,
      this.#parts.locals.event(name, () => ({ type: 'step', event: deepFreeze(event) })),
    )
  }

  #do(server: number, name: string, event: ServerEvent): void {
    this.#move(
      server,
      this.#parts.locals.event(name, () => event),
    )
  }

  /**
   * Lets one server handle an event. If a server in the same state has handled the same event before, the
   * cached result is used. Otherwise the real replica code runs.
   */
  #move(server: number, event: number): void {
    const { locals, ids } = this.#parts
    this.#lines?.push(`${this.#id(server)} <= ${printEvent(locals.eventOf(event))}`)
    const outcome = locals.move(stateValueAt(this.next, server), event)
    if (typeof outcome === 'string') throw new GuaranteeViolationError(outcome)
    this.next[server] = outcome.to
    const { sends, others } = outcome.effects
    if (this.#lines !== null) this.#lines.push(...printEffects(outcome.effects, ids, this.#packets))
    for (const { to, packet } of sends) if (to >= 0 && this.#server(to).up) this.#post(server, to, packet)
    for (const effect of others) this.#onEffect(server, effect)
  }

  #onEffect(server: number, effect: ServerEffects['others'][number]): void {
    const { coordinator, checker } = this.#parts
    switch (effect.type) {
      case 'report':
        this.#tree = coordinator.report(this.#tree, effect.report)
        return
      case 'reply':
        this.#checked = checker.reply(this.#checked, effect.request, effect.result)
        return
      case 'to-chain':
        throw new GuaranteeViolationError(`there is no chain ${effect.chain}`)
      case 'committed': {
        const { id, isNew } = checker.committed(this.#checked, effect.entry)
        this.#checked = id
        if (isNew) this.#checkDurable(server, effect.entry)
        return
      }
      default:
        return effect satisfies never
    }
  }

  // Checks of the invariants.

  #checkDurable(server: number, entry: LogPosition): void {
    checkEntrySurvivesPowerCut(entry, this.#id(server), this.#server(server).config, (member) => {
      const { surviving, incarnation } = this.#server(this.#parts.ids.indexOf(member.server))
      return incarnation !== member.incarnation || surviving.holds(entry) !== null
    })
  }

  /**
   * Checks the answer that each server would give locally to a strong read, which could begin at any time.
   */
  #observe(): void {
    let most = -1
    for (let i = 0; i < this.#count; i++) most = Math.max(most, this.#server(i).answersAt)
    if (most < 0) return
    // Record the answer with the highest commit point first. The checker then reports any server with an
    // older answer as a stale read.
    for (let i = 0; i < this.#count; i++) if (this.#server(i).answersAt === most) this.#seen(i, most)
    for (let i = 0; i < this.#count; i++) {
      const { answersAt } = this.#server(i)
      if (answersAt >= 0) this.#seen(i, answersAt)
    }
  }

  #seen(server: number, commit: number): void {
    this.#checked = this.#parts.checker.seen(this.#checked, this.#id(server), commit)
  }
}
