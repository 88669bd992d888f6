/** Every kind of fault that a run may draw, with its description. */
export const FAULT_KIND_DESCRIPTIONS = {
  crash: 'a process dies and starts again a while later',
  'crash-pair': 'two processes die at the same time',
  'crash-with-leader': "a member of a chain dies together with the coordinators' leader",
  vanish: 'a machine disappears for a while: its connections are not reset, and new ones get no answer',
  'power-cut': 'all coordinators and data servers die at once; what was not synced is gone',
  pause: 'a process stops for 10 to 500 ms while its clock runs on',
  'long-pause': 'a process stops for longer than its session lasts',
  stalls: 'several data servers stop again and again, each time for 0.6 to 3 s',
  suspend: 'a machine is suspended for 20 ms to 8 s: its monotonic clock stops, and its wall clock runs on',
  partition: 'the network splits: into two sides, around one process, or with one process as a bridge',
  'one-way': 'either the messages from one process or the messages to it do not arrive',
  'server-cut': 'a data server loses its links to one other server or to all, in one direction or in both',
  'cut-off':
    'a data server loses its links to all other servers and coordinators, and clients still reach it',
  'forgotten-connections':
    'a firewall forgets the open connections of one process, or of all: they stay silent, and new ones work',
  'dead-name': 'DNS lookups of a process hang: only a process that knows its address can connect to it',
  'link-break': 'all connections of a pair break; new ones can be made at once',
  'slow-link': 'one direction of a link takes many times as long',
  'narrow-link': 'one direction of a link to a data server carries only 0.5 to 50 kB a second',
  'held-acks': 'the acks and other messages that a member gets from its successor take 20 to 600 ms longer',
  distance: 'the round trips of a data server to the others take 20 to 400 ms longer',
  'slow-process': 'a process needs much CPU time for everything that it does, as if it were overloaded',
  throttle: 'a process runs for only a small part of the time, such as 10 ms of every 200',
  'slow-disk': 'a disk takes many times as long',
  'slow-sync': 'each sync of a disk takes 20 to 500 ms longer',
  'slow-pair': 'each sync of two members of a chain takes 100 to 500 ms longer',
  'hung-disk': 'the syncs of a disk neither end nor fail',
  'filling-disk':
    'the disk of one data server, or of all, fills gradually into its reserve, and is freed later',
  'full-disk': 'there is no room on a disk, until it is freed and its process restarted',
  'bit-rot':
    'bits flip in a log; a chain rebuilds its member, and an operator empties any other damaged disk',
  'lost-files':
    'the log or the stores of one data server are damaged, deleted or outdated, often in an outage',
  'lone-disk': 'all members of a chain but one go out, and then one of them loses files',
  'damaged-row':
    'a row is damaged or missing at one data server, or a value is damaged at each member of a chain',
  'clock-rate': 'a clock runs faster or slower, within the drift that leases tolerate',
  'wall-jump': 'a wall clock jumps, up to a day, in either direction',
  'coordinator-outage': 'no coordinator is up for 1 to 30 s',
  'other-coordinators':
    'our coordinators are down for 3 to 30 s, and those of another cluster answer at their addresses',
  'coordinators-emptied':
    'all coordinators lose their disks, and an operator recovers the tree from the data servers',
  'coordinators-restored':
    'all coordinators are restored from an old backup, and an operator recovers the tree',
  'node-set-back':
    'one node is restored from an old backup, and starts together with a node that has missed writes',
  'harsh-raft': 'messages between coordinators are lost, duplicated, reordered and delayed',
  elections: 'a Raft leader with uncommitted entries returns while the next is cut off; or an election storm',
  operator: 'servers are added, drained and undrained',
  reshape:
    'the replication factor changes for a while, a head is moved, or members move to balance the servers',
  'slot-moves': 'an operator moves slots between the chains, and sometimes cancels the move',
  'scale-chains': 'chains are added and removed, and the slots are shared out among them',
  'crash-in-move': 'while slots move, the manager dies, or the head of one of the two chains',
  'outage-in-move': 'while slots move, all coordinators die for 1 to 15 s',
  'cut-in-move': 'while slots move, the heads of the two chains cannot reach each other for up to 15 s',
  'crash-in-snapshot': 'in the middle of a snapshot, its sender or its receiver dies for 5 ms to 1 s',
  'client-crash': 'a client dies while its requests are in flight, and a new one begins',
  'client-burst': 'a client sends many requests at once',
  'client-pause': 'a client stops for 50 ms to 4 s while its clock runs on; only where clients cache reads',
  'client-suspend': 'the machine of a client is suspended for 20 ms to 8 s; only where clients cache reads',
  'client-clock': 'the clock of a client drifts, within what leases tolerate; only where clients cache reads',
  'drift-beyond':
    'clocks drift apart by more than leases tolerate, so reads are no longer guaranteed to be linearizable',
  'lossy-power-cut': 'a power cut with the durability `interval` or `memory`, which may lose writes',
  override: 'a chain is reset to a server that lacks committed writes, or such a server goes on alone',
} as const

export type FaultKind = keyof typeof FAULT_KIND_DESCRIPTIONS

/**
 * Faults that the store does not promise to survive. Their runs check only the guarantees that remain. They
 * are used only if named, except that some large seeds have resets.
 */
export const UNTOLERATED_FAULT_KINDS: readonly FaultKind[] = ['drift-beyond', 'override', 'lossy-power-cut']

/** Kinds that matter only to clients that cache reads. They are drawn only in runs with such clients. */
export const CLIENT_CACHE_FAULT_KINDS: readonly FaultKind[] = [
  'client-pause',
  'client-suspend',
  'client-clock',
]

/**
 * Kinds of faults that need chains whose configurations can change: they move members or slots, or lose data
 * of a server or of the coordinators. They are off for a protocol with fixed members, such as Raft.
 */
export const MEMBERSHIP_FAULT_KINDS: readonly FaultKind[] = [
  'operator',
  'reshape',
  'override',
  'slot-moves',
  'scale-chains',
  'crash-in-move',
  'outage-in-move',
  'cut-in-move',
  'crash-in-snapshot',
  'bit-rot',
  'lost-files',
  'lone-disk',
  'damaged-row',
  'other-coordinators',
  'coordinators-emptied',
  'coordinators-restored',
  'node-set-back',
]

/** Kinds of faults that may last for ever, and from which a chain must recover by itself. */
export const POSSIBLY_PERMANENT_FAULT_KINDS: readonly FaultKind[] = [
  'vanish',
  'long-pause',
  'partition',
  'one-way',
  'server-cut',
  'cut-off',
  'dead-name',
  'distance',
  'throttle',
  'slow-sync',
  'hung-disk',
  'filling-disk',
]

/** Kinds of faults that move slots from one chain to another. */
export const SLOT_MOVE_FAULT_KINDS: readonly FaultKind[] = ['slot-moves', 'scale-chains']

/**
 * Kinds of faults that destroy data of the coordinators. In a run with one of them, only the key-value
 * store's guarantees can be checked, not the coordinators'.
 */
export const COORDINATOR_DATA_LOSS_FAULT_KINDS: readonly FaultKind[] = [
  'coordinators-emptied',
  'coordinators-restored',
  'node-set-back',
]

/**
 * Kinds of faults that may still be injected after the coordinators were restored from an old backup. None of
 * them keeps a data server away for long: the recovery needs all servers (see `mayRestoreStaleBackup`).
 */
export const FAULTS_ALLOWED_AFTER_OLD_RESTORE: readonly FaultKind[] = [
  'pause',
  'link-break',
  'clock-rate',
  'wall-jump',
  'client-crash',
  'client-burst',
]

/**
 * Kinds of faults that are off in a run with resets. The survivor of a reset is the only copy, so nothing
 * else may lose data. And the new versions need right clocks.
 */
export const FAULTS_OFF_WITH_RESETS: readonly FaultKind[] = [
  ...COORDINATOR_DATA_LOSS_FAULT_KINDS,
  'bit-rot',
  'lost-files',
  'lone-disk',
  'damaged-row',
  'clock-rate',
  'wall-jump',
]

export const ALL_FAULT_KINDS = Object.keys(FAULT_KIND_DESCRIPTIONS) as readonly FaultKind[]
/** The kinds of faults that the store promises to survive. `--faults all` selects these. */
export const DEFAULT_FAULT_KINDS: readonly FaultKind[] = ALL_FAULT_KINDS.filter(
  (kind) => !UNTOLERATED_FAULT_KINDS.includes(kind),
)

const isKind = (name: string): name is FaultKind => Object.hasOwn(FAULT_KIND_DESCRIPTIONS, name)

/**
 * Parses `--faults`: a comma-separated list of names, `none`, or `all` (the faults that the store promises to
 * survive). `-name` removes a kind. A list of only removals starts from `all`.
 *
 * @throws {RangeError} a name is unknown. The message lists the kinds.
 *
 * @example
 * parseFaultKinds('crash,pause') // ['crash', 'pause']
 * parseFaultKinds('-bit-rot') // all but one
 */
export function parseFaultKinds(list: string): readonly FaultKind[] {
  const words = list
    .split(',')
    .map((word) => word.trim())
    .filter((word) => word !== '')
  const chosen = new Set<FaultKind>(words.every((word) => word.startsWith('-')) ? DEFAULT_FAULT_KINDS : [])
  for (const word of words) {
    const isRemoval = word.startsWith('-')
    const name = isRemoval ? word.slice(1) : word
    if (name === 'none' && !isRemoval) chosen.clear()
    else if (name === 'all' && !isRemoval) for (const kind of DEFAULT_FAULT_KINDS) chosen.add(kind)
    else if (!isKind(name)) throw new RangeError(`faults: "${word}" is not a kind of fault; ${knownKinds()}`)
    else if (isRemoval) chosen.delete(name)
    else chosen.add(name)
  }
  return ALL_FAULT_KINDS.filter((kind) => chosen.has(kind))
}

const knownKinds = () => `known are: ${ALL_FAULT_KINDS.join(', ')}, or all, or none`
