import type { CacheDelegationHolder, ReplicaEvent, ReplicaRecord } from '../../chain/events.ts'
import type { ChainLimits } from '../../chain/limits.ts'
import { orIfDamaged } from '../../chain/recovery/damage.ts'
import type { SnapshotPage } from '../../chain/recovery/snapshot-state.ts'
import { localDurableSeq } from '../../chain/state.ts'
import { NON_USER_SESSION_OWNER } from '../../protocol/access.ts'
import { type ChainConfig, findMember } from '../../protocol/chain-config.ts'
import type { ChainMessage, KeptRows } from '../../protocol/chain-messages.ts'
import type {
  Consistency,
  Expiry,
  Failure,
  Mutation,
  ReadResult,
  VersionedValue,
  WriteCommand,
  WriteCondition,
  WriteResult,
} from '../../protocol/commands.ts'
import type { Entry } from '../../protocol/entry.ts'
import {
  asEpoch,
  asKey,
  asMillis,
  asSeq,
  asServerId,
  asSessionId,
  asSessionRequestNumber,
  type LogPosition,
  type RequestId,
} from '../../protocol/ids.ts'
import { RowRun } from '../../protocol/rows/row-run.ts'
import type { ScrubRange } from '../../protocol/scrub.ts'
import { SPACE_LEVELS } from '../../protocol/space.ts'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../protocol/versions.ts'
import { Rng } from '../../workbench/sim/kernel/rng.ts'
import type { RowDamageKind } from '../../workbench/sim/server/damageable-store.ts'
import { type ChainServer, ChainWorld, type Effect, type WorldOptions } from './chain-world.ts'

/** An rng for the worst case: everything that may be lost is lost. */
class Fate extends Rng {
  override fraction(): number {
    return 0.999_999
  }
  override below(): number {
    return 0
  }
  override chance(): boolean {
    return false
  }
}

const bytes = (text: string) => Uint8Array.from(text, (c) => c.charCodeAt(0))
const text = (value: Uint8Array) => String.fromCharCode(...value)

/**
 * A simulated chain that runs the commands of a scenario file, and prints each effect as a line of text.
 * Nothing happens by itself: a message needs the command `deliver`, a disk sync needs `sync`, and time passes
 * only with `tick` or `wait`.
 */
export class ScenarioWorld {
  /** Called with each chain that the command `cluster` creates. */
  onCluster: ((world: ChainWorld) => void) | null = null
  #world: ChainWorld | null = null
  #lines: string[] = []
  #quiet = false
  readonly #names = new Map<RequestId, string>()

  readonly #protocol: Pick<WorldOptions, 'core' | 'siblings'>

  /** @param protocol - the core that the replicas run. Default: CRAQ. */
  constructor(protocol: Pick<WorldOptions, 'core' | 'siblings'> = {}) {
    this.#protocol = protocol
  }

  /** Runs one command and returns what the replicas did. */
  run(command: string): string {
    this.#lines = []
    const [verb = '', ...words] = command.trim().split(/\s+/)
    this.#execute(verb, words)
    return this.#lines.join('\n')
  }

  get #running(): ChainWorld {
    if (this.#world === null) throw new Error('a scenario begins with: cluster n1 n2 ...')
    return this.#world
  }

  #server(name: string | undefined): ChainServer {
    return this.#running.server(asServerId(name ?? ''))
  }

  #named(words: readonly string[]): ChainServer[] {
    return words.length === 0 ? [...this.#running.servers] : words.map((word) => this.#server(word))
  }

  #execute(verb: string, words: string[]): void {
    const [first] = words
    switch (verb) {
      case 'cluster':
        return this.#cluster(words)
      case 'write':
        return this.#iterate(first, this.#write(words.slice(1)))
      case 'read':
      case 'scan':
        return this.#iterate(first, this.#read(verb, words.slice(1)))
      case 'return': {
        const [, key = '', by = ''] = words
        return this.#iterate(first, { type: 'returned', key: asKey(key), holder: holderOf(by) })
      }
      case 'listen': {
        // `listen n3 1 ann/7`: the user ann listens to session 1, with call 7. A last word `off` ends that.
        const [, session, by = '', last] = words
        const { client, call } = holderOf(by)
        const listener = { owner: client, client, call, isOn: last !== 'off' }
        return this.#iterate(first, { type: 'listen', session: asSessionId(Number(session)), ...listener })
      }
      case 'disconnect':
        return this.#iterate(first, { type: 'peer-down', server: asServerId(words[1] ?? '') })
      case 'finish-upgrade': {
        const { config } = this.#running
        const protocolVersion = SUPPORTED_PROTOCOL_VERSIONS.newest
        return this.#running.publish({ ...config, epoch: asEpoch(config.epoch + 1), protocolVersion })
      }
      case 'deliver':
        return this.#deliver(words)
      case 'break':
        return this.#running.breakLink(this.#server(first), this.#server(words[1]))
      case 'lose':
        this.#running.link(this.#server(first), this.#server(words[1])).length = 0
        return
      case 'flip-bit':
        return this.#changeMessages(words, (message) => {
          if (message.type !== 'snapshot-page') return message
          const { bytes } = message.rows
          return {
            ...message,
            rows: new RowRun(bytes.map((byte, at) => (at === bytes.length - 1 ? byte ^ 1 : byte))),
          }
        })
      case 'unreadable': {
        const [by, of] = [this.#server(first), this.#server(words[1])]
        const decodeFailure = { seq: asSeq(Number(words[2])), reason: 'expected a time' }
        this.#running.link(of, by).length = 0
        return this.#iterate(first, { type: 'peer-down', server: of.id, decodeFailure })
      }
      case 'sync':
        for (const server of this.#named(words)) {
          if (server.log.unsynced > 0) this.#running.sync(server)
          while (server.synced.length > 0) this.#running.tellSynced(server)
        }
        return
      case 'sync-unheard':
        return this.#running.sync(this.#server(first))
      case 'hear':
        return this.#running.tellSynced(this.#server(first))
      case 'flush-store':
        return this.#running.flushStore(this.#server(first))
      case 'retain-logs':
        this.#running.retainsLogs = true
        return
      case 'read-log':
      case 'fail-log-read':
        return this.#server(first).endLogRead(verb === 'fail-log-read')
      case 'config':
        return this.#config(words)
      case 'tell':
        for (const server of this.#named(words)) this.#running.tellConfig(server)
        return
      case 'tick':
        this.#running.nowMs += Number(first)
        for (const server of this.#named(words.slice(1))) server.iterate([{ type: 'tick' }])
        return
      case 'wait':
        this.#running.nowMs += Number(first)
        return
      case 'skew':
        this.#server(first).wallOffset = Number(words[1])
        return
      case 'crash':
        return this.#running.crash(this.#server(first))
      case 'start':
        return this.#running.start(this.#server(first))
      case 'expire-lease':
        return this.#running.expireLease(this.#server(first))
      case 'renew':
        return this.#running.renewLease(this.#server(first))
      case 'expire-session':
        return this.#running.expireSession(this.#server(first))
      case 'session-lost':
        return this.#running.tellSessionLost(this.#server(first))
      case 'new-session':
        return this.#running.openSession(this.#server(first))
      case 'lease-until': {
        const server = this.#server(first)
        const untilMs = asMillis(this.#running.nowMs + server.clockOffset + Number(words[1]))
        return this.#iterate(first, { type: 'lease', untilMs })
      }
      case 'disk-fails':
        return this.#iterate(first, { type: 'storage-failed', reason: 'no space left' })
      case 'store-behind':
      case 'store-catches-up':
        this.#server(first).hasSlowDisk = verb === 'store-behind'
        return this.#server(first).iterate([])
      case 'order-scrub':
        this.#running.scrubOrder = `order at ${this.#running.nowMs}`
        return
      case 'row-missing':
      case 'row-stale':
        return this.#server(first).store.tamperWithRow(
          asKey(words[1] ?? ''),
          verb === 'row-stale' ? 'stale' : 'missing',
        )
      case 'damage-row': {
        const [, kind, row = ''] = words
        const id = kind === 'session' ? asSessionId(Number(row)) : asKey(row)
        return this.#server(first).store.damageRow(kind as RowDamageKind, id)
      }
      case 'damage-store':
        return this.#iterate(first, { type: 'damaged', reason: 'a page of the store is corrupt' })
      case 'meet-row': {
        // The store reads a row for somebody else than the replica, such as a backup.
        const server = this.#server(first)
        orIfDamaged(() => server.store.get(asKey(words[1] ?? '')), null)
        return server.iterate([])
      }
      case 'space': {
        // `space n2 full`, or with a window of 200 bytes `space n2 low 200`
        const level = SPACE_LEVELS.find((one) => one === words[1])
        const limit = level && {
          server: this.#server(first).id,
          level,
          windowBytes: Number(words[2] ?? 2 ** 20),
        }
        return this.#iterate(first, { type: 'space', limit: limit ?? null })
      }
      case 'settle':
        return this.#settle()
      case 'show':
        for (const server of this.#named(words)) this.#lines.push(showServer(server))
        return
      default:
        throw new Error(`unknown command: ${verb}`)
    }
  }

  #iterate(name: string | undefined, event: ReplicaEvent): void {
    this.#server(name).iterate([event])
  }

  /**
   * `cluster n1 n2 + n3 limit=value` starts a chain with the members n1 and n2. All servers know this, and no
   * message is in flight.
   */
  #cluster(words: readonly string[]): void {
    const limits = Object.fromEntries(
      words
        .filter((word) => word.includes('='))
        .map((word) => word.split('='))
        .map(([k, v]) => [k, Number(v)]),
    ) as Partial<ChainLimits>
    const names = words.filter((word) => !word.includes('='))
    const members = names.includes('+') ? names.indexOf('+') : names.length
    const servers = names.filter((name) => name !== '+').length
    const world = new ChainWorld({ seed: 0, servers, members, limits, rng: new Fate(0), ...this.#protocol })
    world.onEffect = (server, effect) => this.#onEffect(server, effect)
    this.#world = world
    this.onCluster?.(world)
    this.#quiet = true
    for (const server of world.servers) world.tellConfig(server)
    this.#settle()
    this.#lines = []
  }

  /** Changes the messages that are on their way from one server to another. */
  #changeMessages([from, to]: readonly string[], change: (message: ChainMessage) => ChainMessage): void {
    const messages = this.#running.link(this.#server(from), this.#server(to))
    messages.splice(0, messages.length, ...messages.map(change))
  }

  #deliver([from, to, count]: readonly string[]): void {
    const [source, target] = [this.#server(from), this.#server(to)]
    const link = { from: source, to: target, messages: this.#running.link(source, target) }
    const events = this.#running.take(link, count === undefined ? link.messages.length : Number(count))
    if (events.length === 0) this.#lines.push(`nothing is on the way from ${from} to ${to}`)
    else target.iterate(events)
  }

  /**
   * `config n1 n2* n3- joining n4`: `*` does not serve yet, `-` is leaving. The servers learn it with `tell`.
   * With the word `lone`, the head is a lone member.
   */
  #config(words: readonly string[]): void {
    const world = this.#running
    const at = words.indexOf('joining')
    const names = (at < 0 ? words : words.slice(0, at)).filter((word) => !['yielding', 'lone'].includes(word))
    const incarnationOf = (name: string) => this.#server(name).incarnation
    const members = names.map((word) => {
      const name = word.replace(/[*-]$/, '')
      const server = asServerId(name)
      return {
        server,
        incarnation: incarnationOf(name),
        serving: !word.endsWith('*'),
        leaving: word.endsWith('-'),
      }
    })
    const joiner = at < 0 ? undefined : words[at + 1]
    const joining =
      joiner === undefined ? null : { server: asServerId(joiner), incarnation: incarnationOf(joiner) }
    const { yielding: _, lone: wasLone, ...before } = world.config
    const epoch = asEpoch(before.epoch + 1)
    const lone = wasLone ?? { server: asServerId(names[0] ?? ''), since: epoch, partners: [] }
    const next: ChainConfig = { ...before, epoch, members, joining, ...(words.includes('lone') && { lone }) }
    world.publish(words.includes('yielding') ? { ...next, yielding: true } : next)
  }

  /** Delivers and syncs until nothing more happens. Only answers and reports are printed. */
  #settle(): void {
    const world = this.#running
    this.#quiet = true
    for (let round = 0; round < 100; round++) {
      const busy = world.busyLinks()
      const unsynced = world.servers.filter(
        ({ up, log, synced, flushes, logRead }) =>
          up && (log.unsynced + synced.length + flushes > 0 || logRead !== null),
      )
      if (busy.length === 0 && unsynced.length === 0) break
      for (const link of busy) link.to.iterate(world.take(link, link.messages.length))
      for (const server of unsynced) {
        if (server.log.unsynced > 0) world.sync(server)
        while (server.synced.length > 0) world.tellSynced(server)
        if (server.flushes > 0) world.flushStore(server)
        server.endLogRead()
      }
    }
    this.#quiet = false
  }

  #request(words: string[]): RequestId {
    const at = words.indexOf('as')
    const request = this.#running.nextRequest()
    this.#names.set(request, at < 0 ? `request-${request}` : (words[at + 1] ?? ''))
    if (at >= 0) words.splice(at, 2)
    return request
  }

  /**
   * Parses a write of a scenario, such as `put a 1 if-absent as r1 from 1/3/2 of ann`. `as` names the
   * request, and `of` names the user. `from` gives session/requestNumber/answeredBelow. Any further numbers,
   * as in `1/3/2/2`, name the requests that must be applied first.
   */
  #write(given: readonly string[]): ReplicaEvent {
    const words = [...given]
    const request = this.#request(words)
    const ofAt = words.indexOf('of')
    const [, owner = NON_USER_SESSION_OWNER] = ofAt < 0 ? [] : words.splice(ofAt, 2)
    const at = words.indexOf('from')
    const [session = 0, number = 0, below = 1, ...after] =
      at < 0 ? [] : (words[at + 1] ?? '').split('/').map(Number)
    if (at >= 0) words.splice(at, 2)
    const identity =
      at < 0
        ? null
        : {
            session: asSessionId(session),
            requestNumber: asSessionRequestNumber(number),
            answeredBelow: asSessionRequestNumber(below),
            ...(after.length > 0 && { after: after.map(asSessionRequestNumber) }),
          }
    return { type: 'write', request, owner, identity, command: this.#command(words) }
  }

  #command([name, first = '', second = '', ...more]: readonly string[]): WriteCommand {
    const key = asKey(first)
    const value = bytes(second)
    switch (name) {
      case 'put':
        return { type: 'put', key, value, expiry: this.#expiry(more), condition: conditionOf(more) }
      case 'delete':
        return { type: 'delete', key, condition: conditionOf([second, ...more]) }
      case 'append':
      case 'prepend':
        return { type: name, key, value }
      case 'increment':
        return { type: 'increment', key, by: Number(second) }
      case 'get-and-set':
        return { type: 'get-and-set', key, value: second === '-' ? null : value, expiry: this.#expiry(more) }
      case 'expire':
        return { type: 'expire', key, atWallMs: this.#wall(Number(second)) }
      case 'open-session':
      case 'settle':
        return { type: name }
      case 'transaction':
        return this.#transaction([first, second, ...more])
      default:
        throw new Error(`unknown write: ${name}`)
    }
  }

  /** Parses a transaction, such as `compare a=absent read a b write a=1 b=-`. */
  #transaction(words: readonly string[]): WriteCommand {
    const parts = { compare: [] as string[], read: [] as string[], write: [] as string[] }
    let part: string[] = []
    for (const word of words) {
      if (word === 'compare' || word === 'read' || word === 'write') part = parts[word]
      else if (word !== '') part.push(word)
    }
    const pair = (word: string) =>
      [word.slice(0, word.indexOf('=')), word.slice(word.indexOf('=') + 1)] as const
    return {
      type: 'transaction',
      compares: parts.compare.map((word) => {
        const [key, condition] = pair(word)
        return { key: asKey(key), condition: conditionOf([`if-${condition}`]) ?? { type: 'present' } }
      }),
      reads: parts.read.map(asKey),
      writes: parts.write.map((word): Mutation => {
        const [key, value] = pair(word)
        return value === '-'
          ? { type: 'delete', key: asKey(key) }
          : { type: 'put', key: asKey(key), value: bytes(value), expiry: this.#expiry([]) }
      }),
    }
  }

  #wall(afterMs: number) {
    return asMillis(1_000_000 + this.#running.nowMs + afterMs)
  }

  #expiry(words: readonly string[]): Expiry {
    const ttl = words.find((word) => word.startsWith('ttl='))
    if (words.includes('keep-ttl')) return { type: 'keep' }
    return { type: 'set', atWallMs: ttl === undefined ? asMillis(0) : this.#wall(Number(ttl.slice(4))) }
  }

  /**
   * Parses a read or a scan. Examples:
   * - `a b eventual at-least=3 as r1`
   * - `a for=ann/7`: call 7 of the user ann, who wants to cache the answer
   * - `scan p* after=p1 limit=2`
   */
  #read(verb: 'read' | 'scan', given: readonly string[]): ReplicaEvent {
    const words = [...given]
    const request = this.#request(words)
    const value = (name: string) => words.find((word) => word.startsWith(`${name}=`))?.slice(name.length + 1)
    const keys = words.filter((word) => !word.includes('=') && word !== 'eventual').map(asKey)
    const [age, versions, after] = [value('age'), value('versions'), value('after')]
    let consistency: Consistency = { type: 'strong' }
    if (words.includes('eventual')) consistency = { type: 'eventual' }
    if (age !== undefined) consistency = { type: 'bounded-age', maxAgeMs: asMillis(Number(age)) }
    if (versions !== undefined) consistency = { type: 'bounded-versions', maxVersions: Number(versions) }
    const options = { consistency, atLeast: asSeq(Number(value('at-least') ?? 0)) }
    const by = value('for')
    const asker = by === undefined ? {} : { holder: holderOf(by) }
    if (verb === 'read') return { type: 'read', request, command: { type: 'get', keys }, options, ...asker }
    const prefix = asKey((keys[0] ?? '').replace('*', ''))
    const limit = Number(value('limit') ?? 10)
    const command = { type: 'scan', prefix, after: after === undefined ? null : asKey(after), limit } as const
    return { type: 'read', request, command, options }
  }

  #onEffect(server: ChainServer, effect: Effect): void {
    const line = this.#describe(effect)
    if (!this.#quiet || ['reply', 'early-answer', 'report', 'recall', 'damage', 'row'].includes(effect.type))
      this.#lines.push(`${server.id} ${line}`)
  }

  #describe(effect: Effect): string {
    switch (effect.type) {
      case 'persist':
        return `persist ${describeRecord(effect.record)}`
      case 'send':
        return `-> ${effect.to} ${describeMessage(effect.message)}`
      case 'reply':
        return `answers ${this.#names.get(effect.request)} ${describeResult(effect.result)}`
      case 'report':
        return `reports ${effect.report.state} epoch=${effect.report.epoch}${effect.report.suspects === null ? '' : ` suspects=${effect.report.suspects}`}${effect.report.damage === undefined ? '' : ' damaged'}${effect.report.hasLostRow && effect.report.damage === undefined ? ' with a lost row' : ''}${effect.report.isOutvoted && effect.report.damage === undefined ? ' outvoted' : ''}`
      case 'recall':
        return `asks ${effect.holder.client}/${effect.holder.call} to return ${effect.key}`
      case 'early-answer': {
        const { call, requestNumber, at, result } = effect.answer
        return `answers ${effect.client}/${call} early: request ${requestNumber} at=${at} ${describeResult(result)}`
      }
      case 'flush-store':
        return 'flush-store'
      case 'read-log':
        return `read-log after=${effect.after}`
      case 'damage':
        return `is damaged: ${effect.reason}`
      case 'row':
        return `has a ${effect.state} row: ${typeof effect.row === 'number' ? 'session ' : ''}${effect.row}`
    }
  }
}

function holderOf(word: string): CacheDelegationHolder {
  const [client = '', call] = word.split('/')
  return { client, call: Number(call) }
}

function conditionOf(words: readonly string[]): WriteCondition | null {
  for (const word of words) {
    if (word === 'if-absent') return { type: 'absent' }
    if (word === 'if-present') return { type: 'present' }
    if (word.startsWith('if-version=')) return { type: 'version', version: asSeq(Number(word.slice(11))) }
    if (word.startsWith('if-value=')) return { type: 'value', value: bytes(word.slice(9)) }
  }
  return null
}

const showPosition = ({ epoch, seq }: LogPosition) => `${epoch}/${seq}`
const showVersion = (value: VersionedValue | null) =>
  value === null ? 'none' : `${text(value.value)}@${value.version}`

function showEntry({ epoch, seq, writes, origin, sessions }: Entry): string {
  const parts = writes.map(({ key, value }) => `${key}=${value === null ? '-' : text(value)}`)
  if (origin !== null) parts.push(`from=${origin.session}/${origin.requestNumber}`)
  if (sessions?.opens) parts.push(sessions.owner === undefined ? 'opens' : `opens-for=${sessions.owner}`)
  if (sessions?.expired !== undefined) parts.push(`expired=${sessions.expired.join(',')}`)
  return `${epoch}/${seq}{${parts.join(' ')}}`
}

const showScrubRange = (range: ScrubRange) =>
  range.type === 'row'
    ? `${range.table} row=${range.row.key}`
    : `${range.table} after=${range.after?.key ?? '-'} limit=${range.limit}`

function describeRecord(record: ReplicaRecord): string {
  switch (record.type) {
    case 'entries':
      return `entry ${[...record.entries].map(showEntry).join(' ')}`
    case 'truncate':
    case 'reset':
      return `${record.type} to=${showPosition(record.to)}`
    case 'commit':
      return `commit ${showPosition(record.position)}`
    case 'member':
      return `member epoch=${record.epoch}`
    case 'encoded':
      return `encoded to=${showPosition(record.to)}`
  }
}

const showKeptRows = (rows?: KeptRows) =>
  rows === undefined ? '' : rows.rightUpTo === null ? ' keeps-rows' : ` right-up-to=${rows.rightUpTo}`

function showCompared(compared: SnapshotPage['compared']): string {
  if (compared === undefined) return ''
  const kept = [...compared.kept].flatMap((byte) => [...byte.toString(2)]).filter((bit) => bit === '1')
  return ` equal=${kept.length}${compared.endsRange ? ' ends-range' : ''}`
}

function describeMessage(message: ChainMessage): string {
  const { type, epoch } = message
  const head = `${type} epoch=${epoch}`
  switch (message.type) {
    case 'link-request':
      return `${head} attempt=${message.attempt} last=${showPosition(message.last)} commit=${showPosition(message.commit)}${message.transfer === 0 ? '' : ` transfer=${message.transfer}${showKeptRows(message.keptRows)}`}`
    case 'link-accept':
      return `${head} attempt=${message.attempt} from=${showPosition(message.from)} last=${message.last}${message.transfer === 0 ? '' : ` transfer=${message.transfer}${showKeptRows(message.keptRows)}`}`
    case 'append':
      return `${head} previous=${showPosition(message.previous)} [${[...message.entries].map(showEntry).join(' ')}] upstreamDurable=${message.upstreamDurable} commit=${message.commit}`
    case 'ack':
      return `${head} commit=${message.commit} received=${message.received}`
    case 'snapshot-page':
      return `${head} page=${message.page} [${[...message.rows].map((item) => `${item.key}=${showVersion(item)}`).join(' ')}] sessions=[${message.sessions.map(({ session }) => session).join(' ')}]${showCompared(message.compared)}${message.done ? ` done upTo=${message.upTo}` : ''}`
    case 'snapshot-range':
      return `${head} range=${message.range} rows=${message.fingerprints.length / 8} until=${message.until ?? 'end'}`
    case 'snapshot-ack':
      return `${head} page=${message.page}`
    case 'version-query':
    case 'slots-unwritten':
      return `${head} query=${message.query}`
    case 'version-reply':
    case 'barrier-reply':
      return `${head} query=${message.query} commit=${message.commit === null ? 'no' : message.commit}`
    case 'expiry-query':
      return `${head} query=${message.query} [${message.keys.join(' ')}]`
    case 'expiry-verdict':
      return `${head} query=${message.query} upTo=${message.upTo}`
    case 'barrier':
      return `${head} query=${message.query} origin=${message.origin}`
    case 'slots-request':
    case 'slots-query':
      return `${head} move=${message.move}`
    case 'slots-page':
      return `${head} [${message.items.map(({ key }) => key).join(' ')}]${message.isLast ? ' last' : ''}`
    case 'scrub-request':
      return `${head} at=${showPosition(message.at)} ${showScrubRange(message.range)}`
    case 'scrub-reply':
      return `${head} ${message.summary === null ? 'no summary' : `rows=${message.summary.count}`}`
    case 'row-request':
      return `${head} row=${message.row}`
    case 'row-reply': {
      const { row, at, copy } = message
      const shown = copy === null || 'key' in copy ? showVersion(copy) : `results=${copy.origins.length}`
      return `${head} row=${row} at=${at} ${shown}`
    }
    case 'scrub-verdict':
      return head
    case 'scrub-ended':
      return `${head} [${message.progress.differences.map((difference) => difference.text).join('; ')}]`
    case 'config':
    case 'config-request':
      return head
  }
}

function describeResult(result: WriteResult | ReadResult | Failure): string {
  switch (result.type) {
    case 'written':
      return `written version=${result.version}${result.number === null ? '' : ` number=${result.number}`}`
    case 'unmatched':
      return `unmatched current=${showVersion(result.current)}`
    case 'refused':
    case 'failure':
      return `${result.code}: ${result.message}`
    case 'read-back':
      return `${result.applied ? 'applied' : 'not applied'} reads=[${result.reads.map(showVersion).join(' ')}]`
    case 'values':
      return `[${result.values.map(showVersion).join(' ')}] at=${result.at}${result.committed ? '' : ' uncommitted'}${result.cleanAt === undefined ? '' : ` cleanAt=${result.cleanAt}`}${result.delegation === undefined ? '' : ` delegated=${result.delegation.ms} recalls=${result.delegation.recalls}${result.delegation.keyMs === undefined ? '' : ` key=${result.delegation.keyMs}`}`}`
    case 'page':
      return `[${result.keys.map((key, i) => `${key}=${showVersion(result.values[i] ?? null)}`).join(' ')}]${result.more ? ' and more' : ''} at=${result.at}${result.committed ? '' : ' uncommitted'}`
  }
}

function showServer({ id, replica }: ChainServer): string {
  if (replica === null) return `${id} is down`
  const { config, log, serving } = replica
  const member = config === null ? null : findMember(config, id)
  const role =
    member?.incarnation === replica.incarnation
      ? 'member'
      : config?.joining?.server === id
        ? 'joiner'
        : 'outsider'
  return `${id} ${role} epoch=${config?.epoch ?? 0}${serving ? ' serving' : ''} last=${showPosition(log.lastPosition)} durable=${localDurableSeq(replica)} commit=${log.commit.seq} keys=${replica.store.keyCount}`
}
