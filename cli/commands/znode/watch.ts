import type {
  CoordinatorClient,
  CoordinatorState,
  WatchEvent,
  Znode,
} from '../../../client/coordinator/client.ts'
import { bytesToJsonField } from '../../../runtime/json-records.ts'
import { defineCommand } from '../../command.ts'
import { withDiscoveredCoordinatorSession } from '../../connection/connect-coordinators.ts'
import { parseZnodePath, znodeCommandOptions, znodePathPositional } from '../../coordinators/znodes.ts'
import { flagOption } from '../../options/option-kinds.ts'
import { escapeToOneLine } from '../../output/bytes-as-text.ts'
import { printJson, printToStderr, printToStdout, waitForInterrupt } from '../../output/print.ts'

export const watchZnodeCommand = defineCommand({
  command: 'watch <path>',
  describe: 'Print what happens to a znode and its children, until Ctrl-C',
  positionals: znodePathPositional,
  options: {
    recursive: { ...flagOption('Also show changes of the znodes below the path, at any depth'), alias: 'R' },
    ...znodeCommandOptions,
  },
  examples: {
    '$0 znode watch /catenary/chains/c0': 'every new configuration of a chain',
    '$0 znode watch /catenary/servers --json': 'servers that register or leave, one JSON object per line',
    '$0 znode watch / --recursive': 'everything that happens, as it happens',
  },
  epilogue:
    'Without --recursive, the command first shows the present state. It may skip changes that follow each other fast, but never the last one. With --recursive, it shows only changes, and misses those that happen while it is disconnected.',
  handler: async (args) => {
    const path = parseZnodePath(args.path)
    const watch = args.recursive ? watchRecursively : watchOneZnode
    return withDiscoveredCoordinatorSession({ ...args, endless: true }, (client) =>
      watch(client, path, { json: args.json }),
    )
  },
})

interface OutputOptions {
  readonly json: boolean
}

/**
 * One line of the output. `absent`, `present` and `children` describe the state at the start. The other types
 * describe changes. An event has a `znode` if the znode's data could be read.
 */
type ZnodeEvent =
  | { readonly type: 'absent' | WatchEvent['type'] }
  | { readonly type: 'present' | WatchEvent['type']; readonly znode: Znode }
  | { readonly type: 'children'; readonly children: readonly string[] }
  | { readonly type: 'child-created' | 'child-deleted'; readonly child: string }

/** Prints the state of a znode, and then the changes of its data and of its list of children. */
async function watchOneZnode(client: CoordinatorClient, path: string, output: OutputOptions): Promise<void> {
  const print = (event: ZnodeEvent) => printEvent(path, event, output)
  const dataChanges = new ZnodeDataChangeDescriber()
  const childrenChanges = new ZnodeChildrenChangeDescriber()
  const stops = [
    client.watchData(path, (znode) => dataChanges.next(znode).forEach(print)),
    client.watchChildren(path, (names) => childrenChanges.next(names).forEach(print)),
    client.onState(printSessionState),
  ]
  await waitForInterrupt()
  for (const stop of stops) stop()
}

/**
 * Prints the changes of a znode and of all znodes below it. A znode's data is read after the change is
 * reported, so the printed data may come from a later change.
 */
async function watchRecursively(
  client: CoordinatorClient,
  path: string,
  output: OutputOptions,
): Promise<void> {
  // Each event waits for the one before it. Otherwise a deletion, which needs no read, could overtake.
  let printing = Promise.resolve()
  const deliver = ({ type, path: changedPath }: WatchEvent) => {
    // If the read fails, as after a deletion, the event is printed without data.
    const pendingRead = type === 'deleted' ? null : client.getData(changedPath).catch(() => null)
    printing = printing.then(async () => {
      const znode = await pendingRead
      printEvent(changedPath, znode === null ? { type } : { type, znode }, output)
    })
  }
  const addWatch = () => client.addWatch(path, deliver, { recursive: true })
  let isWatchLost = false
  const stopListening = client.onState((state) => {
    printSessionState(state)
    if (state === 'expired') isWatchLost = true
    // The old session has expired, and its watches with it. Set the watch again in the new session.
    if (state === 'connected' && isWatchLost) {
      isWatchLost = false
      addWatch().catch(() => {
        isWatchLost = true // try again at the next connection
      })
    }
  })
  const removeWatch = await addWatch()
  printToStderr(`Watching ${path} and everything below it. Ctrl-C stops this.`)
  await waitForInterrupt()
  stopListening()
  removeWatch()
}

/** Describes the changes of a znode's data between two reads. */
export class ZnodeDataChangeDescriber {
  /** The result of the previous read: null if the znode was absent, undefined before the first read. */
  #previous: Znode | null | undefined

  next(znode: Znode | null): ZnodeEvent[] {
    const previous = this.#previous
    this.#previous = znode
    if (previous === undefined) return [znode === null ? { type: 'absent' } : { type: 'present', znode }]
    if (znode === null) return previous === null ? [] : [{ type: 'deleted' }]
    if (previous === null) return [{ type: 'created', znode }]
    // Another `czxid` (the zxid of the creation) means that the znode was deleted and created again.
    if (previous.stat.czxid !== znode.stat.czxid) return [{ type: 'deleted' }, { type: 'created', znode }]
    return previous.stat.mzxid === znode.stat.mzxid ? [] : [{ type: 'data-changed', znode }]
  }
}

/** Describes the changes of a znode's children between two reads. */
export class ZnodeChildrenChangeDescriber {
  /** The names from the previous read, or undefined before the first one. An absent znode has none. */
  #previous: readonly string[] | undefined

  next(names: readonly string[] | null): ZnodeEvent[] {
    const previous = this.#previous
    this.#previous = names ?? []
    if (previous === undefined)
      return names === null || names.length === 0 ? [] : [{ type: 'children', children: names }]
    const currentNames = new Set(names)
    const previousNames = new Set(previous)
    return [
      ...previous
        .filter((child) => !currentNames.has(child))
        .map((child) => ({ type: 'child-deleted' as const, child })),
      ...[...currentNames]
        .filter((child) => !previousNames.has(child))
        .map((child) => ({ type: 'child-created' as const, child })),
    ]
  }
}

const printSessionState = (state: CoordinatorState): void =>
  printToStderr(`${new Date().toISOString()}  coordinators: ${state}`)

function printEvent(path: string, event: ZnodeEvent, { json }: OutputOptions): void {
  const time = new Date().toISOString()
  if (json) printJson({ time, path, ...eventJson(event) })
  else printToStdout(`${time}  ${path}  ${eventText(event)}`)
}

function eventText(event: ZnodeEvent): string {
  if ('znode' in event)
    return `${event.type}  dataVersion ${event.znode.stat.version}  ${escapeToOneLine(event.znode.data)}`
  if ('children' in event) return `children  ${event.children.join(' ')}`
  return 'child' in event ? `${event.type}  ${event.child}` : event.type
}

function eventJson(event: ZnodeEvent): Record<string, unknown> {
  if (!('znode' in event)) return event
  const { type, znode } = event
  return {
    type,
    dataVersion: znode.stat.version,
    zxid: znode.stat.mzxid,
    ...bytesToJsonField('data', znode.data),
  }
}
