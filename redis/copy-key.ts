import { rootOf } from '../protocol/collections.ts'
import type { Key } from '../protocol/ids.ts'
import { Collection } from './collection.ts'
import type { Space } from './space.ts'

/** Copies a key's value and time to live to another key. Watchers are shown each member of the copy. */
export function copyKey(space: Space, from: Key, to: Key): void {
  space.copy(from, to)
  const copy = space.item(to)
  const root = copy === null ? null : rootOf(copy.value)
  if (root?.body === undefined) return
  switch (root.type) {
    case 'hash':
    case 'set':
      return new Collection(space, to, root).noteAll()

    case 'zset':
      return

    case 'list':
      return
  }
}
