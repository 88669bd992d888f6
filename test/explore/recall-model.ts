/**
 * The second part of the model of leases: how delegations are recalled before a write gets its place in the
 * log (docs/PROTOCOL.md, "Delegations"). It tests the design, and shares no code with the servers. Clients
 * cache a few keys, and may be dead or slow. Writers send ordered pipelines, and scripts whose key changes
 * with each run. At some moment another member becomes the head, which knows nothing of the delegations so
 * far.
 */
import { Rng } from '../../sim/kernel/rng.ts'

export const RECALL_RULES = {
  'only the head delegates': 'Other members do not know of a write before it has its place in the log.',
  'recall before the log': 'The head holds a write until the delegations of its key have ended.',
  'keys of the run':
    'The head looks at the key that a script has written, and not at the one that it declares.',
  'followers wait': 'A write is held while an earlier write of its pipeline is held.',
  'no delegation of a held key': 'A key gets no new delegation while a write waits for it.',
  'no delegation beside a chasing script': 'No key gets one while a script is held for the second time.',
  'entries wait, too': 'An entry commits only when no member has a delegation of its key.',
} as const

export type RecallRule = keyof typeof RECALL_RULES

/** How a walk has ended: with a broken guarantee, or after this many writes were held. */
type Outcome = 'stale read' | 'unrelated write waits' | 'out of order' | 'starved' | number

/** Times are steps of the walk. */
const [STEPS, DELEGATION_STEPS, KEYS] = [400, 20, 6]
/**
 * A script may wait for the delegations of its first run, of its second, and for those granted until then.
 */
const HELD_STEPS_MAX = 3 * DELEGATION_STEPS

interface Delegation {
  readonly key: number
  readonly member: number
  readonly isReturned: boolean
  endsAt: number
  isRecalled: boolean
}

interface Write {
  readonly pipeline: number
  readonly number: number
  readonly isScript: boolean
  readonly declared: number
  /** The keys that its runs have written while a client cached them. */
  readonly met: number[]
  /** When it became the first held write of its pipeline. */
  since: number
}

/** Runs one random walk, in which every rule holds but `leftOut`. The same seed gives the same walk. */
export function walkRecalls(seed: number, leftOut: RecallRule | null = null): Outcome {
  const rng = new Rng(seed).fork('recalls')
  const holds = (rule: RecallRule) => rule !== leftOut
  const changeAt = rng.below(2 * STEPS)
  const [sent, appended] = [
    [0, 0, 0],
    [0, 0, 0],
  ]
  let delegations: Delegation[] = []
  let held: Write[] = []
  /** The keys of the entries that have not committed. */
  const log: number[] = []
  let [head, heldCount] = [0, 0]

  const recall = (key: number, now: number, member?: number): boolean => {
    const found = delegations.filter((one) => one.key === key && (member ?? one.member) === one.member)
    for (const one of found) {
      if (one.isReturned && !one.isRecalled) one.endsAt = Math.min(one.endsAt, now + 1 + rng.below(3))
      one.isRecalled = true
    }
    return found.length > 0
  }

  /** @returns whether the write stays held. */
  const evaluate = (write: Write, now: number, earlier: readonly Write[]): boolean | 'out of order' => {
    if (holds('followers wait') && earlier.some(({ pipeline }) => pipeline === write.pipeline)) {
      write.since = now
      return true
    }
    if (write.met.some((key) => recall(key, now, head))) return true
    const key = write.isScript ? rng.below(KEYS) : write.declared
    const checked = holds('keys of the run') ? key : write.declared
    if (holds('recall before the log') && recall(checked, now, head)) {
      write.met.push(checked)
      heldCount++
      return true
    }
    if (appended[write.pipeline] !== write.number) return 'out of order'
    appended[write.pipeline] = write.number + 1
    log.push(key)
    return false
  }

  const mayDelegate = (key: number, member: number) =>
    (member === head || !holds('only the head delegates')) &&
    !log.includes(key) &&
    !(holds('no delegation of a held key') && held.some(({ met }) => met.includes(key))) &&
    !(holds('no delegation beside a chasing script') && held.some(({ met }) => met.length > 1))

  for (let now = 0; now < STEPS; now++) {
    if (now === changeAt) head = 1
    delegations = delegations.filter(({ endsAt }) => endsAt > now)
    for (let reads = rng.below(4); reads > 0; reads--) {
      const [key, member] = [rng.below(KEYS), rng.below(3)]
      const endsAt = now + DELEGATION_STEPS
      if (mayDelegate(key, member))
        delegations.push({ key, member, endsAt, isReturned: rng.chance(0.5), isRecalled: false })
    }
    if (rng.chance(0.1)) {
      const pipeline = rng.below(sent.length)
      const number = sent[pipeline] ?? 0
      sent[pipeline] = number + 1
      held.push({
        pipeline,
        number,
        isScript: rng.chance(0.3),
        declared: rng.below(KEYS),
        met: [],
        since: now,
      })
    }
    const waiting: Write[] = []
    for (const write of held) {
      const result = evaluate(write, now, waiting)
      if (result === 'out of order') return result
      if (result) waiting.push(write)
    }
    held = waiting
    if (held.some(({ since }) => now - since > HELD_STEPS_MAX)) return 'starved'
    for (let key = log[0]; key !== undefined; key = log[0]) {
      const isCached = recall(key, now)
      if (isCached && !holds('entries wait, too')) return 'stale read'
      const isAfterChange = now >= changeAt && now <= changeAt + DELEGATION_STEPS
      if (isCached && log.length > 1 && !isAfterChange) return 'unrelated write waits'
      if (isCached) break
      log.shift()
    }
  }
  return heldCount
}
