import type { CoordinatorClient, WatchEvent, Znode } from '../../../client/coordinator/client.ts'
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
    recursive: { ...flagOption('Also show changes below it, at any depth'), alias: 'R' },
    ...znodeCommandOptions,
  },
  examples: {
    '$0 znode watch /catenary/chains/c0': 'every new configuration of a chain',
    '$0 znode watch /catenary/servers --json': 'servers that register or leave, one JSON object per line',
    '$0 znode watch / --recursive': 'everything that happens, as it happens',
  },
  epilogue:
    'It first shows the present state. If changes follow each other fast, some may be skipped, but never the last.',
  handler: async (args) => {
    const path = parseZnodePath(args.path)
    const watch = args.recursive ? watchRecursively : watchOneZnode
    return withDiscoveredCoordinatorSession({ ...args, endless: true }, (client) =>
      watch(client, path, args.json),
    )
  },
})

type ZnodeEvent =
  | { readonly type: 'absent' | WatchEvent['type'] }
  | { readonly type: 'present' | WatchEvent['type']; readonly znode: Znode }
  | { readonly type: 'children'; readonly children: readonly string[] }
  | { readonly type: 'child-created' | 'child-deleted'; readonly child: string }

async function watchOneZnode(client: CoordinatorClient, path: string, json: boolean): Promise<void> {
  const print = (event: ZnodeEvent) => printEvent(path, event, { json })
  const data = new ZnodeDataChangeDescriber()
  const children = new ZnodeChildrenChangeDescriber()
  const stops = [
    client.watchData(path, (znode) => data.next(znode).forEach(print)),
    client.watchChildren(path, (names) => children.next(names).forEach(print)),
    client.onState(printSessionState),
  ]
  await waitForInterrupt()
  for (const stop of stops) stop()
}

/**
 * Prints every change of the znodes below a path. A znode's data is read after the change is reported, so the
 * printed data may come from a later change.
 */
async function watchRecursively(client: CoordinatorClient, path: string, json: boolean): Promise<void> {
  // Print the events one after the other, in their order.
  let printing = Promise.resolve()
  const deliver = ({ type, path: changedPath }: WatchEvent) => {
    // If the read fails, as after a deletion, the event is printed without data.
    const pendingRead = type === 'deleted' ? null : client.getData(changedPath).catch(() => null)
    printing = printing.then(async () => {
      const znode = await pendingRead
      printEvent(changedPath, znode === null ? { type } : { type, znode }, { json })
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
        isWatchLost = true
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
    if (previous.stat.czxid !== znode.stat.czxid) return [{ type: 'deleted' }, { type: 'created', znode }]
    return previous.stat.mzxid === znode.stat.mzxid ? [] : [{ type: 'data-changed', znode }]
  }
}

/** Describes the changes of a znode's children between two reads. */
export class ZnodeChildrenChangeDescriber {
  #previous: readonly string[] | null = null

  next(names: readonly string[] | null): ZnodeEvent[] {
    const previous = this.#previous
    this.#previous = names ?? []
    if (previous === null)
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

const printSessionState = (state: string): void =>
  printToStderr(`${new Date().toISOString()}  coordinators: ${state}`)

function printEvent(path: string, event: ZnodeEvent, { json }: { readonly json: boolean }): void {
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
