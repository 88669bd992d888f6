/**
 * Solution of lab 3: a chain in which members die and a new one joins (Chain Replication §3). After every new
 * configuration, each member first sends all its entries to its successor.
 */
import type {
  Config,
  CreateReplica,
  Out,
  StudentReplica,
} from '../../../../../workbench/learn/grade/contract.ts'

interface Entry {
  readonly request: number
  readonly key: string
  readonly value: string
}

type Message = { readonly epoch: number } & (
  | { readonly type: 'sync'; readonly entries: readonly Entry[] }
  | { readonly type: 'append'; readonly entry: Entry }
  | { readonly type: 'ack'; readonly length: number }
)

export const MUTANTS = [
  'no-resend',
  'serves-before-handoff',
  'new-tail-silent',
  'no-fence',
  'never-caught-up',
] as const
type Mutant = (typeof MUTANTS)[number] | null

export const solution =
  (mutant: Mutant): CreateReplica =>
  (self, out) =>
    new Replica(self, out, mutant)

class Replica implements StudentReplica {
  readonly #self: string
  readonly #out: Out
  readonly #mutant: Mutant
  #entries: Entry[] = []
  #config: Config = { epoch: 0, members: [], joining: null }
  /**
   * Whether this replica has received all entries of its predecessor since the current configuration (epoch)
   * began.
   */
  #ready = false
  /** Messages from members that learned of a new epoch before this replica did. */
  #earlyMessages: { readonly from: string; readonly message: Message }[] = []
  /** The head's pending puts, each with the log length that must be acknowledged before the reply. */
  #pendingPuts: { readonly length: number; readonly request: number }[] = []

  constructor(self: string, out: Out, mutant: Mutant) {
    this.#self = self
    this.#out = out
    this.#mutant = mutant
  }

  onConfig(config: Config): void {
    this.#config = config
    this.#ready = false
    const servesAtOnce = this.#mutant === 'serves-before-handoff' && this.#isTail
    if (config.members[0] === this.#self || servesAtOnce) this.#becomeReady()
    const early = this.#earlyMessages
    this.#earlyMessages = []
    for (const { from, message } of early) this.onMessage(from, message)
  }

  onPut(request: number, key: string, value: string): void {
    if (this.#config.members[0] !== this.#self) return this.#out.refuse(request)
    this.#pendingPuts.push({ length: this.#entries.length + 1, request })
    this.#append({ request, key, value })
  }

  onGet(request: number, key: string): void {
    if (!this.#isTail || !this.#ready) return this.#out.refuse(request)
    this.#out.reply(request, this.#entries.findLast((entry) => entry.key === key)?.value ?? null)
  }

  onMessage(from: string, sent: unknown): void {
    const message = sent as Message
    if (message.epoch > this.#config.epoch) return void this.#earlyMessages.push({ from, message })
    if (message.epoch < this.#config.epoch && this.#mutant !== 'no-fence') return
    switch (message.type) {
      case 'append':
        return this.#append(message.entry)
      case 'ack':
        return this.#acknowledge(message.length)
      case 'sync':
        if (this.#mutant !== 'no-resend' || this.#entries.length === 0) this.#entries = [...message.entries]
        return this.#becomeReady()
    }
  }

  log(): readonly number[] {
    return this.#entries.map(({ request }) => request)
  }

  get #isTail(): boolean {
    return this.#config.members.at(-1) === this.#self
  }

  /** The next server in the chain: the successor, or the joiner if this replica is the tail. */
  get #downstream(): string | undefined {
    const { members, joining } = this.#config
    const at = members.indexOf(this.#self)
    return at < 0 ? undefined : (members[at + 1] ?? joining ?? undefined)
  }

  #becomeReady(): void {
    this.#ready = true
    const { epoch, joining } = this.#config
    this.#send(this.#downstream, { epoch, type: 'sync', entries: this.#entries })
    if (joining === this.#self && this.#mutant !== 'never-caught-up') this.#out.caughtUp(epoch)
    // The new tail has every entry that the dead tail may have acknowledged.
    if (this.#isTail && this.#mutant !== 'new-tail-silent') this.#acknowledge(this.#entries.length)
  }

  #append(entry: Entry): void {
    this.#entries.push(entry)
    this.#send(this.#downstream, { epoch: this.#config.epoch, type: 'append', entry })
    if (this.#isTail) this.#acknowledge(this.#entries.length)
  }

  #acknowledge(length: number): void {
    for (const { request } of this.#pendingPuts.filter((put) => put.length <= length))
      this.#out.reply(request, null)
    this.#pendingPuts = this.#pendingPuts.filter((put) => put.length > length)
    const { members, epoch } = this.#config
    this.#send(members[members.indexOf(this.#self) - 1], { epoch, type: 'ack', length })
  }

  #send(to: string | undefined, message: Message): void {
    if (to !== undefined) this.#out.send(to, message)
  }
}
