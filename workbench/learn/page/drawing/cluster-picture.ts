/** Makes the picture of a simulated or real cluster. */
import {
  type ChainConfigView,
  type ClientOperationView,
  type ClientView,
  type CoordinatorView,
  isCoordinatorMessage,
  type KeyView,
  type MessageView,
  type ProcessView,
  type ReplicaView,
  remainingLeaseFraction,
  type ServerView,
  type SimulatedClusterView,
} from '../board/view.ts'
import {
  boldText,
  haveSameEnds,
  type Item,
  type Link,
  type Machine,
  type Message,
  type Picture,
  plainText,
  type Row,
  rowIfAny,
  toneOfTerm,
} from './picture.ts'

/** The details that a picture shows. A chapter switches on only those that it has explained. */
export interface Layers {
  /** Without names, a server shows only its role. */
  readonly names?: boolean
  /** Whether a server shows all values of a key, as clean or dirty. Otherwise it shows only the newest. */
  readonly dirty?: boolean
  /** The version beneath each value, the waiting reads, and the labels of highlighted messages. */
  readonly versions?: boolean
  readonly epochs?: boolean
  readonly leases?: boolean
  /** The positions `last`, `durable` and `commit`. */
  readonly disks?: boolean
  /** `one`: a single box stands for all coordinators. */
  readonly coordinators?: 'one' | 'all'
  /** The full detail: the logs, all messages with their labels, and the clients' operations in full. */
  readonly logs?: boolean
}

export const ALL_LAYERS: Layers = {
  names: true,
  dirty: true,
  versions: true,
  epochs: true,
  leases: true,
  disks: true,
  coordinators: 'all',
  logs: true,
}

export type DrawnCluster = Pick<
  SimulatedClusterView,
  'servers' | 'coordinators' | 'clients' | 'configs' | 'links' | 'messages'
>

export interface ClusterPictureOptions {
  readonly nowMs: number
  readonly layers: Layers
  /** The chain to draw. Default: all of them if they share no server, and otherwise the first. */
  readonly chain?: string | null
  /** The processes (`n1`), directions (`n2>n1`) or `coordinators` to highlight. */
  readonly highlights?: readonly string[]
  /** The ids of the operations that contradict each other. */
  readonly culprits?: readonly number[]
  /** Whether the messages to and from the coordinators are drawn. */
  readonly showsCoordinatorMessages?: boolean
  /** Whether heartbeats, pings and their answers are drawn. */
  readonly showsRoutine?: boolean
  /** Titles for the clients, in place of their names. */
  readonly titles?: Readonly<Record<string, string>>
}

interface Context extends ClusterPictureOptions {
  readonly configs: readonly ChainConfigView[]
  /** Whether keys other than x exist, so that each value needs its key. */
  readonly showsKeys: boolean
}

/** The number of log entries that fit into one line. Fewer fit if their seqs have three digits. */
const ENTRIES_MAX = 6
const THREE_DIGIT_ENTRIES_MAX = 4
const OPERATIONS_MAX = 3
/** Messages get labels only if at most this many are drawn. More labels would only flicker. */
const LABELS_MAX = 24

const membersAndJoiner = ({ members, joining }: ChainConfigView): readonly string[] => [
  ...members.map(({ server }) => server),
  ...(joining === null ? [] : [joining]),
]

/** Whether there are several chains that share no server, so that they can be drawn side by side. */
export function areChainsDisjoint(configs: readonly ChainConfigView[]): boolean {
  const names = configs.flatMap(membersAndJoiner)
  return configs.length > 1 && new Set(names).size === names.length
}

export function clusterPicture(view: DrawnCluster, options: ClusterPictureOptions): Picture {
  const { layers, chain = null, highlights = [] } = options
  const chosen = view.configs.filter((config) => config.chain === (chain ?? view.configs[0]?.chain))
  const configs = chain === null && areChainsDisjoint(view.configs) ? view.configs : chosen
  const keys = view.servers.flatMap(({ replicas }) => replicas.flatMap((replica) => replica.keys))
  const context = { ...options, configs, showsKeys: layers.logs || keys.some(({ key }) => key !== 'x') }
  const machines = [
    ...coordinatorMachines(view.coordinators, layers),
    ...inChainOrder(view.servers, configs).map((server) => serverMachine(server, context)),
    ...view.clients.map((client) => clientMachine(client, context)),
  ].map((machine) => ({
    ...machine,
    rows: [...machine.rows, ...coordinatorFaultRows(machine.name, view, layers)],
    isHighlighted:
      highlights.includes(machine.name) ||
      (machine.kind === 'coordinator' && highlights.includes('coordinators')),
  }))
  const messages = buildMessages(view.messages, context)
  // A highlighted message, and a read or query with a sign, gets a dotted line that shows where it goes.
  const trails = messages.flatMap(({ from, to, tone, sign, isHighlighted }): Link[] =>
    isHighlighted || (sign !== '' && (tone === 'query' || tone === 'read'))
      ? [{ from, to, tone, shape: 'trail' }]
      : [],
  )
  const links = [...buildLinks(view, context), ...trails]
  return { layout: 'chain', isDetailed: layers.logs === true, machines, links, messages }
}

/** Sorts the members from head to tail. All other servers keep their positions. */
function inChainOrder(servers: readonly ServerView[], configs: readonly ChainConfigView[]): ServerView[] {
  const members = configs
    .flatMap(membersAndJoiner)
    .flatMap((name) => servers.find((each) => each.name === name) ?? [])
  const rest = [...members]
  return servers.map((server) => (members.includes(server) ? (rest.shift() ?? server) : server))
}

const ROLE_WORDS: Readonly<Record<string, string>> = { only: 'head + tail', outside: 'spare' }
const STATE_WORDS = { up: '', paused: 'paused', crashed: 'dead', silent: 'does not answer' }

function faultRows({ state, slowMs, clockRate }: ProcessView): Row[] {
  return rowIfAny([
    state === 'paused' && boldText('paused', 'bad'),
    slowMs > 0 && boldText('slow', 'bad'),
    clockRate !== 1 && boldText(`clock ×${clockRate}`, 'bad'),
  ])
}

const isDown = ({ state }: ProcessView): boolean => state === 'crashed' || state === 'silent'

function serverMachine(server: ServerView, context: Context): Machine {
  const { layers, configs, nowMs } = context
  const { name, state } = server
  const ownConfig = configs.find((config) => membersAndJoiner(config).includes(name))
  // A server outside all chains is drawn with its replica of the first chain.
  const config = ownConfig ?? configs[0]
  const replica = server.replicas.find(({ chain }) => chain === config?.chain || config === undefined)
  const believedRole = replica?.role ?? 'outside'
  const roleWords = isDown(server) ? STATE_WORDS[state] : (ROLE_WORDS[believedRole] ?? believedRole)
  const believesItIsMember = believedRole !== 'outside' && believedRole !== 'removed'
  const isRemovedWithoutKnowing = ownConfig === undefined && config !== undefined && believesItIsMember
  const title = isDown(server)
    ? boldText(roleWords, 'bad')
    : plainText(configs.length > 1 && ownConfig ? `${roleWords} of ${ownConfig.chain}` : roleWords)
  // Only a quorum without a leader has the role `member`, and such a quorum has no leases.
  const showsLease = layers.leases && !isDown(server) && replica?.role !== 'member'
  return {
    name,
    kind: 'server',
    label: `server ${name}, ${roleWords}`,
    isOut: isDown(server) || ownConfig === undefined,
    rows: [
      layers.names ? [boldText(name), title] : [title],
      ...(replica === undefined ? [] : replica.keys.map((key) => keyRow(key, context))),
      ...(showsLease ? [[leaseBar(server, nowMs)]] : []),
      ...(replica === undefined || isDown(server)
        ? []
        : replicaDetailRows(replica, config?.epoch ?? 0, layers)),
      ...(isRemovedWithoutKnowing && !isDown(server) ? [[boldText('removed', 'bad')]] : []),
      ...faultRows(server),
    ],
  }
}

function leaseBar({ lease, mayGetLease }: ServerView, nowMs: number): Item {
  const share = remainingLeaseFraction(lease, nowMs)
  const hintWithoutLease = mayGetLease ? 'idle: needs no lease' : 'no lease'
  const hint = share > 0 ? `lease: ${Math.round(100 * share)} % left` : hintWithoutLease
  return { type: 'bar', parts: [{ share, tone: 'lease' }], hint }
}

/** Returns the row of one key, with the oldest version at the left. */
function keyRow({ key, versions, slot }: KeyView, { layers, showsKeys }: Context): Row {
  const values = (layers.dirty ? versions.toReversed() : versions.slice(0, 1)).map(
    ({ version, value, state }): Item => ({
      type: 'value',
      text: value ?? '∅',
      tone: layers.dirty && state !== 'tagged' ? state : 'plain',
      hint: state === 'tagged' ? `tag ${version}` : `version ${version}, ${state}`,
      ...(layers.versions && { note: state === 'tagged' ? `tag ${version}` : `v${version}` }),
    }),
  )
  return [
    ...(showsKeys ? [boldText(key, 'soft')] : []),
    ...values,
    ...(slot ? [plainText(slot, 'write')] : []),
  ]
}

/** Returns the rows that the layers add beneath the keys. An epoch below `newestEpoch` is marked as bad. */
function replicaDetailRows(replica: ReplicaView, newestEpoch: number, layers: Layers): Row[] {
  const { role, epoch, log, last, durable, commit, waitingReads, serving, leaving } = replica
  const entries = log.slice(last < 100 ? -ENTRIES_MAX : -THREE_DIGIT_ENTRIES_MAX).map(
    ({ seq, text, state, epoch }): Item => ({
      type: 'entry',
      text: String(seq).slice(-3),
      tone: state,
      mark: state === 'clean' ? 'committed' : 'open',
      hint: `${seq}: ${text} (${state}, epoch ${epoch})`,
    }),
  )
  const isServingExpected = role !== 'outside' && role !== 'removed' && role !== 'joining'
  const positions = Object.entries({ last, durable, commit }).map(([name, seq]) =>
    plainText(`${name} ${seq}`),
  )
  const waitingText = `${waitingReads} ${waitingReads === 1 ? 'read waits' : 'reads wait'}`
  return [
    ...rowIfAny([
      layers.epochs === true &&
        epoch > 0 &&
        plainText(`epoch ${epoch}`, epoch < newestEpoch ? 'bad' : 'soft'),
    ]),
    ...rowIfAny(layers.logs ? entries : []),
    ...rowIfAny(layers.disks && role !== 'member' ? positions : []),
    ...rowIfAny([
      layers.names === true && isServingExpected && !serving && plainText('not serving', 'write'),
      leaving && plainText('leaving', 'write'),
      layers.versions === true && waitingReads > 0 && plainText(waitingText, 'query'),
    ]),
  ]
}

/** Shortens `coordinator-1` to `Z1`, as in the chapter on ZooKeeper. `coordinator n1` becomes `n1`. */
export const shortName = (name: string): string =>
  name.replace('coordinator-', 'Z').replace('coordinator ', '')

function coordinatorMachines(all: readonly CoordinatorView[], { coordinators, logs }: Layers): Machine[] {
  if (coordinators === undefined) return []
  if (coordinators === 'one')
    return all.slice(0, 1).map(({ name }) => ({
      name,
      kind: 'coordinator',
      label: 'coordinator',
      rows: [[plainText('coordinator')]],
    }))
  return all.map((coordinator) => {
    const { name, state, raft, manages } = coordinator
    const runningRole = logs ? (raft?.role ?? '') : 'coordinator'
    const role = isDown(coordinator) ? STATE_WORDS[state] : runningRole
    const title = isDown(coordinator) ? boldText(role, 'bad') : plainText(role)
    const manager = boldText('manager', 'lease')
    return {
      name,
      kind: 'coordinator',
      label: `${name}, ${role}`,
      isOut: isDown(coordinator),
      rows: [
        [boldText(shortName(name)), manages && !logs ? manager : title],
        ...rowIfAny([manages && logs === true && manager]),
        ...(logs ? raftRows(coordinator) : []),
        ...faultRows(coordinator),
      ],
    }
  })
}

function raftRows({ raft }: CoordinatorView): Row[] {
  if (raft === null) return []
  const { role, term, votes, votedFor, commit, log } = raft
  const vote = votedFor === null ? 'has not voted' : `voted for ${shortName(votedFor)}`
  const entries = log.slice(-ENTRIES_MAX).map(
    ({ index, term, text, committed }): Item => ({
      type: 'entry',
      text: String(term),
      tone: toneOfTerm(term),
      mark: committed ? 'committed' : 'open',
      hint: `${index}: ${text} (term ${term}, ${committed ? 'committed' : 'not committed'})`,
    }),
  )
  return [
    [plainText(`term ${term}`, toneOfTerm(term)), plainText(`commit ${commit}`)],
    ...rowIfAny(entries),
    [plainText(role.endsWith('candidate') ? `votes: ${votes.map(shortName).join(', ') || 'none'}` : vote)],
  ]
}

function clientMachine(client: ClientView, context: Context): Machine {
  const { layers, culprits = [], titles } = context
  const { name, operations, mirror } = client
  const title = titles?.[name] ?? name.replace('-', ' ')
  // The newest operations are shown, and also any older one that the checker blames.
  const shown = operations.filter(
    ({ id }, i) => i >= operations.length - OPERATIONS_MAX || culprits.includes(id),
  )
  const itemOf = (operation: ClientOperationView, text: string): Item => {
    const tone = operation.state === 'ok' ? 'plain' : 'soft'
    const hint = `${operationInFull(operation)}${operation.checked ? '' : ' (weak: not checked)'}`
    return { ...(culprits.includes(operation.id) ? boldText(text, 'bad') : plainText(text, tone)), hint }
  }
  const rows = shown.map((operation) => [
    itemOf(operation, layers.logs ? operationInFull(operation) : operationInWords(operation, context)),
  ])
  const mirrorItems: Item[] = mirror
    ? [plainText('mirror'), { type: 'value', text: mirror.value ?? '∅', tone: mirror.state }]
    : []
  return {
    name,
    kind: 'client',
    label: title,
    isOut: isDown(client),
    rows: [[plainText(title)], ...rowIfAny(mirrorItems), ...rows, ...faultRows(client)],
  }
}

const operationInFull = ({ text, state, answer }: ClientOperationView): string =>
  state === 'open' ? `${text} …` : `${text} ${{ ok: '→', failed: '✕', unknown: '?' }[state]} ${answer}`

/** Says what a put or a get has done, such as `wrote B` or `got A at n1`. */
export function operationInWords(
  operation: ClientOperationView,
  { layers, showsKeys = false }: { readonly layers: Layers; readonly showsKeys?: boolean },
): string {
  const { text, key, state, answer } = operation
  const keyed = (value: string) => (showsKeys ? `${key} = ${value}` : value)
  const written = /^put [^=]*=(.*)$/.exec(text)?.[1]
  if (written !== undefined) {
    const what = keyed(written)
    return {
      open: `writes ${what}…`,
      ok: `wrote ${what}`,
      failed: `${what} is refused`,
      unknown: `no answer for ${what}`,
    }[state]
  }
  if (!text.startsWith('get ')) return operationInFull(operation)
  const at = (layers.names && / at \S+/.exec(text)?.[0]) || ''
  if (state === 'open') return `reads${showsKeys ? ` ${key}` : ''}${at}…`
  if (state === 'ok') return `got ${keyed(answer?.replace(/ \(version.*/, '') ?? '')}${at}`
  // A failed read is called refused only if the text names the server, and that server has answered.
  return at === '' || answer?.startsWith('no answer') ? `no answer${at}` : `refused${at}`
}

/** Returns the fault that all links between a process and the coordinators have in common, or null. */
function commonFault(name: string, { links, coordinators }: DrawnCluster): 'cut' | 'slow' | null {
  const faults = coordinators.map((coordinator) =>
    links.find(
      ({ from, to }) =>
        [from, to].includes(name) && [from, to].includes(coordinator.name) && name !== coordinator.name,
    ),
  )
  if (faults.length === 0 || faults.includes(undefined)) return null
  if (faults.every((fault) => fault?.cut)) return 'cut'
  return faults.some((fault) => fault?.cut) ? null : 'slow'
}

/** Writes a common fault into the process's box. A line to each coordinator would cross the picture. */
function coordinatorFaultRows(name: string, view: DrawnCluster, { coordinators }: Layers): Row[] {
  const fault = coordinators === 'all' ? commonFault(name, view) : null
  return rowIfAny([
    fault !== null &&
      plainText(`${fault === 'cut' ? 'no' : 'slow'} link to coordinators`, fault === 'cut' ? 'bad' : 'soft'),
  ])
}

function buildLinks(view: DrawnCluster, context: Context): Link[] {
  const wires = replicationWires(view, context)
  const withFaults = (link: Link): Link => {
    const faults = view.links.filter((fault) => haveSameEnds(fault, link))
    const slow = Math.max(1, ...faults.map((fault) => fault.slow))
    const texts = slow === 1 ? [] : [context.layers.logs ? `slow ×${slow}` : 'slow']
    return { ...link, isCut: faults.some(({ cut }) => cut), texts }
  }
  const faultTrails = trailsOfOtherFaults(view, context, wires)
  return [...leaseRenewalTrails(view, context), ...[...wires, ...faultTrails].map(withFaults)]
}

/** Joins the neighbours in a chain, or all pairs of members in a quorum without a leader. */
function replicationWires({ servers }: DrawnCluster, { configs }: Context): Link[] {
  const isLeaderless = servers.some(({ replicas }) => replicas[0]?.role === 'member')
  return configs.flatMap((config) => {
    const names = membersAndJoiner(config)
    return names.flatMap((to, i) =>
      names
        .slice(isLeaderless ? 0 : Math.max(0, i - 1), i)
        .map((from): Link => ({ from, to, shape: to === config.joining ? 'trail' : 'wire' })),
    )
  })
}

/** Returns one trail for each pair of processes that has a faulty link, but no wire on which to show it. */
function trailsOfOtherFaults(view: DrawnCluster, { layers }: Context, wires: readonly Link[]): Link[] {
  const isCoordinator = (name: string) => view.coordinators.some((each) => each.name === name)
  return view.links.flatMap(({ from, to }, i): Link[] => {
    const isDrawn = [...wires, ...view.links.slice(0, i)].some((link) => haveSameEnds(link, { from, to }))
    const other = isCoordinator(from) ? to : from
    const isHidden =
      [from, to].some(isCoordinator) && (layers.coordinators === 'one' || commonFault(other, view) !== null)
    return isHidden || isDrawn ? [] : [{ from, to, shape: 'trail', tone: 'soft' }]
  })
}

/** Joins the single box of the coordinators to each member that can renew its lease. */
function leaseRenewalTrails(view: DrawnCluster, { configs, layers }: Context): Link[] {
  if (layers.coordinators !== 'one' || !layers.leases) return []
  const from = view.coordinators[0]?.name ?? ''
  const isUp = (server: string) => view.servers.some(({ name, state }) => name === server && state === 'up')
  const isCutOff = (to: string) => view.links.some((fault) => fault.cut && haveSameEnds(fault, { from, to }))
  return configs
    .flatMap(({ members }) => members)
    .filter(({ server }) => isUp(server) && !isCutOff(server))
    .map(({ server }): Link => ({ from, to: server, shape: 'trail', tone: 'lease' }))
}

/** The share of its curve at which a held message is drawn, by the reason why it is held. */
const HELD_MESSAGE_SHARE = { visitor: 0.62, behind: 0, cut: 0, connecting: 0 }

function buildMessages(all: readonly MessageView[], context: Context): Message[] {
  const { layers, nowMs, highlights = [], showsCoordinatorMessages, showsRoutine } = context
  const isHighlighted = ({ from, to }: MessageView) => highlights.includes(`${from}>${to}`)
  const shown = all.filter((message) => {
    if (message.routine && !showsRoutine) return false
    if (isCoordinatorMessage(message)) return showsCoordinatorMessages && layers.coordinators === 'all'
    return layers.logs || message.tone !== 'other'
  })
  // The messages with a sign come first, so that a dot never covers one.
  return shown
    .toSorted((a, b) => Number(a.sign === '') - Number(b.sign === ''))
    .map((message) => {
      const { id, from, to, tone, sign, label, sentMs, dueMs, held, routine } = message
      const travelled = dueMs === null || dueMs <= sentMs ? 1 : (nowMs - sentMs) / (dueMs - sentMs)
      const hasLabel =
        !routine && (layers.logs ? shown.length <= LABELS_MAX : isHighlighted(message) && layers.versions)
      return {
        id,
        from,
        to,
        tone: routine ? 'other' : tone,
        sign: routine ? '' : sign,
        share: held === null ? Math.max(0, Math.min(1, travelled)) : HELD_MESSAGE_SHARE[held],
        hint: `${label}, ${from} to ${to}${heldSuffix(held)}`,
        isHeld: held === 'visitor',
        isHighlighted: isHighlighted(message),
        ...(hasLabel && { label }),
      }
    })
}

function heldSuffix(held: MessageView['held']): string {
  if (held === null) return ''
  return held === 'visitor' ? ', held' : `, ${held}`
}
