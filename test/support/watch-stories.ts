/**
 * Tests several watches of one client on one znode, set in any order, on our coordinators and on Apache
 * ZooKeeper.
 */
import { expect, vi } from 'vitest'
import type { CoordinatorClient, Stop } from '../../client/coordinator/api.ts'
import { coordinator } from '../../client/coordinator/client.ts'
import { createNodePlatform } from '../../client/coordinator/node-platform.ts'
import type { CoordinatorSocket } from '../../client/coordinator/platform.ts'
import { openCoordinatorClient } from '../../client/coordinator/session-client.ts'

const KINDS = ['recursive', 'persistent', 'data', 'child'] as const
type Kind = (typeof KINDS)[number]

/**
 * The events that `changeZnodes` causes for each kind of watch, in order: the type, a space, and the path
 * below the watched znode. A one-shot watch gets only its first event.
 */
const EXPECTED_EVENTS: Readonly<Record<Kind, readonly string[]>> = {
  recursive: ['data-changed ', 'created /a', 'data-changed /a', 'data-changed ', 'created /b', 'deleted /a'],
  persistent: [
    'data-changed ',
    'children-changed ',
    'data-changed ',
    'children-changed ',
    'children-changed ',
  ],
  data: ['data-changed '],
  child: ['children-changed '],
}

async function changeZnodes(client: CoordinatorClient, path: string): Promise<void> {
  await client.setData(path, '1')
  await client.create(`${path}/a`, null)
  await client.setData(`${path}/a`, '1')
  await client.setData(path, '2')
  await client.create(`${path}/b`, null)
  await client.delete(`${path}/a`)
}

/** Returns every non-empty subset of the watch kinds, in every order. */
function watchOrders(kinds: readonly Kind[] = KINDS): Kind[][] {
  return kinds.flatMap((first) => {
    const others = watchOrders(kinds.filter((kind) => kind !== first))
    return [[first], ...others.map((rest) => [first, ...rest])]
  })
}

class WatchedZnode {
  readonly received: Record<Kind, string[]> = { recursive: [], persistent: [], data: [], child: [] }
  readonly stops = new Map<Kind, Stop>()
  readonly #client: CoordinatorClient
  readonly #path: string

  constructor(client: CoordinatorClient, path: string) {
    this.#client = client
    this.#path = path
  }

  async watch(kind: Kind): Promise<void> {
    const watch = ({ type, path }: { readonly type: string; readonly path: string }) => {
      this.received[kind].push(`${type} ${path.slice(this.#path.length)}`)
    }
    if (kind === 'data') await this.#client.getData(this.#path, { watch })
    else if (kind === 'child') await this.#client.getChildren(this.#path, { watch })
    else
      this.stops.set(
        kind,
        await this.#client.addWatch(this.#path, watch, { recursive: kind === 'recursive' }),
      )
  }
}

/** Creates a client whose connection the test can cut. The client then reconnects. */
function openCuttableClient(servers: readonly string[]): { client: CoordinatorClient; cut(): Promise<void> } {
  const sockets = new Set<CoordinatorSocket>()
  const client = openCoordinatorClient(
    { servers, sessionTimeoutMs: 10_000 },
    {
      ...createNodePlatform(null),
      dial: (address, events) => {
        const socket = createNodePlatform(null).dial(address, events)
        sockets.add(socket)
        return socket
      },
    },
  )
  return {
    client,
    async cut() {
      const disconnected = new Promise<void>((resolve) => {
        const stop = client.onState((state) => {
          if (state !== 'disconnected') return
          stop()
          resolve()
        })
      })
      for (const socket of sockets) socket.destroy()
      await disconnected
    },
  }
}

/**
 * Sets watches in every order, changes the znodes, and checks the events of each watch.
 * @param interruption - happens when all watches are set, before anything is changed.
 */
export async function tellWatchStories(
  servers: readonly string[],
  interruption: 'nothing' | 'a new connection' | 'one is stopped',
): Promise<void> {
  const { client, cut } = openCuttableClient(servers)
  const other = coordinator({ servers })
  try {
    const stories = watchOrders().map((order) => {
      const path = `/${interruption.replaceAll(' ', '-')}-${order.join('-')}`
      return { order, path, watched: new WatchedZnode(client, path) }
    })
    await Promise.all(stories.map(({ path }) => other.create(path, null)))
    await client.sync()
    for (const [n, { order, watched }] of stories.entries()) {
      // Half of the stories set their watches concurrently, and the others one after another.
      if (n % 2 === 0) await Promise.all(order.map((kind) => watched.watch(kind)))
      else for (const kind of order) await watched.watch(kind)
    }
    if (interruption === 'a new connection') await cut()
    const stoppedKind = ([first]: readonly Kind[]) => (interruption === 'one is stopped' ? first : undefined)
    // One-shot watches cannot be stopped, so they have no entry in `stops`.
    for (const { order, watched } of stories)
      for (const [kind, stop] of watched.stops) if (kind === stoppedKind(order)) stop()
    await client.sync()
    await Promise.all(stories.map(({ path }) => changeZnodes(other, path)))
    await client.sync()
    for (const { order, watched } of stories) {
      for (const kind of order) {
        const expected = kind === stoppedKind(order) && watched.stops.has(kind) ? [] : EXPECTED_EVENTS[kind]
        const what = `${interruption}: ${order.join(', then ')}: ${kind}`
        // ZooKeeper may answer a sync before it has sent the last events.
        await vi.waitFor(() => expect(watched.received[kind], what).toEqual(expected), 60_000)
      }
    }
  } finally {
    await client.close()
    await other.close()
  }
}
