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

/** The events that `change` causes for each kind of watch, in order. A one-shot watch gets only the first. */
const TOLD: Readonly<Record<Kind, readonly string[]>> = {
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

async function change(client: CoordinatorClient, path: string): Promise<void> {
  await client.setData(path, '1')
  await client.create(`${path}/a`, null)
  await client.setData(`${path}/a`, '1')
  await client.setData(path, '2')
  await client.create(`${path}/b`, null)
  await client.delete(`${path}/a`)
}

/** Returns every subset of the watch kinds, in every order. */
function orders(kinds: readonly Kind[] = KINDS): Kind[][] {
  return kinds.flatMap((first) => {
    const others = orders(kinds.filter((kind) => kind !== first))
    return [[first], ...others.map((rest) => [first, ...rest])]
  })
}

class Watched {
  readonly heard: Record<Kind, string[]> = { recursive: [], persistent: [], data: [], child: [] }
  readonly stops = new Map<Kind, Stop>()
  readonly #client: CoordinatorClient
  readonly #path: string

  constructor(client: CoordinatorClient, path: string) {
    this.#client = client
    this.#path = path
  }

  async watch(kind: Kind): Promise<void> {
    const watch = ({ type, path }: { readonly type: string; readonly path: string }) => {
      this.heard[kind].push(`${type} ${path.slice(this.#path.length)}`)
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
function cuttable(servers: readonly string[]): { client: CoordinatorClient; cut(): Promise<void> } {
  const links = new Set<CoordinatorSocket>()
  const client = openCoordinatorClient(
    { servers, sessionTimeoutMs: 10_000 },
    {
      ...createNodePlatform(null),
      dial: (address, events) => {
        const link = createNodePlatform(null).dial(address, events)
        links.add(link)
        return link
      },
    },
  )
  return {
    client,
    async cut() {
      const gone = new Promise<void>((resolve) => {
        const stop = client.onState((state) => {
          if (state !== 'disconnected') return
          stop()
          resolve()
        })
      })
      for (const link of links) link.destroy()
      await gone
    },
  }
}

/** @param between - happens when all watches are set, before anything is changed. */
export async function tellWatchStories(
  servers: readonly string[],
  between: 'nothing' | 'a new connection' | 'one is stopped',
): Promise<void> {
  const { client, cut } = cuttable(servers)
  const other = coordinator({ servers })
  try {
    const stories = orders().map((order) => {
      const path = `/${between.replaceAll(' ', '-')}-${order.join('-')}`
      return { order, path, watched: new Watched(client, path) }
    })
    await Promise.all(stories.map(({ path }) => other.create(path, null)))
    await client.sync()
    for (const [n, { order, watched }] of stories.entries()) {
      if (n % 2 === 0) await Promise.all(order.map((kind) => watched.watch(kind)))
      else for (const kind of order) await watched.watch(kind)
    }
    if (between === 'a new connection') await cut()
    const stopped = ([first]: readonly Kind[]) => (between === 'one is stopped' ? first : undefined)
    for (const { order, watched } of stories) watched.stops.get(stopped(order) as Kind)?.()
    await client.sync()
    await Promise.all(stories.map(({ path }) => change(other, path)))
    await client.sync()
    for (const { order, watched } of stories) {
      for (const kind of order) {
        const expected = kind === stopped(order) && watched.stops.has(kind) ? [] : TOLD[kind]
        const what = `${between}: ${order.join(', then ')}: ${kind}`
        // ZooKeeper may answer a sync before it has sent the last events.
        await vi.waitFor(() => expect(watched.heard[kind], what).toEqual(expected), 60_000)
      }
    }
  } finally {
    await client.close()
    await other.close()
  }
}
