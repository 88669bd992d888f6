/**
 * The addresses of the page, such as `#cluster` and `#keys&key=user:42`. Names are percent-encoded bytes, so
 * every key has an address. The functions are pure.
 */
import { percentDecodeBytes, percentEncodeBytes } from './keys/bytes.ts'

export const TABS = { keys: 'Keys', cluster: 'Cluster', health: 'Health' }
export type Tab = keyof typeof TABS

/** The characters after which the list of keys forms groups. */
export const SEPARATORS = ':/'

/** A route of another tab keeps the place in the keys, so that the user can return to it. */
export interface Route {
  readonly tab: Tab
  /** The prefix whose keys are listed. */
  readonly prefix: string
  /**
   * The last name of each page before the one that is shown. The store lists keys only forwards, so the way
   * back needs them all.
   */
  readonly pageEnds: readonly string[]
  /** The content of the side panel: a key that begins with the prefix, or the form for a new key. */
  readonly panel: { readonly type: 'key'; readonly name: string } | { readonly type: 'new-key' } | null
}

export const routeToTab = (tab: Tab): Route => ({ tab, prefix: '', pageEnds: [], panel: null })

/** Opens a key beside the keys of the route `from`, or beside those of its own group if it is not one of them. */
export function routeToKey(name: string, from: Route | null = null): Route {
  const list = from !== null && name.startsWith(from.prefix) ? from : { prefix: parentOf(name), pageEnds: [] }
  return { ...list, tab: 'keys', panel: { type: 'key', name } }
}

/** Returns `user:` for `user:42` and for `user:42:`, and the empty prefix for `user:`. */
export function parentOf(name: string): string {
  const separatorAt = [...name.slice(0, -1)].findLastIndex((char) => SEPARATORS.includes(char))
  return name.slice(0, separatorAt + 1)
}

/** Returns the fragment of a route, with its `#`. It never has the secret. */
export function formatRoute({ tab, prefix, pageEnds, panel }: Route): string {
  const defaultPrefix = panel?.type === 'key' ? parentOf(panel.name) : ''
  const parts = [`#${tab}`]
  if (prefix !== defaultPrefix) parts.push(`prefix=${percentEncodeBytes(prefix)}`)
  parts.push(...pageEnds.map((name) => `after=${percentEncodeBytes(name)}`))
  if (panel !== null) parts.push(panel.type === 'key' ? `key=${percentEncodeBytes(panel.name)}` : 'new')
  return parts.join('&')
}

interface ParsedFragment {
  /** Null if the fragment has nothing but the secret. */
  readonly route: Route | null
  readonly secret: string | null
}

/** Returns null if the fragment is not one of this page. It then names a part of the course. */
export function parseFragment(fragment: string): ParsedFragment | null {
  const parts = fragment.replace(/^#/, '').split('&')
  const parameters = (name: string) =>
    parts
      .filter((part) => part.startsWith(`${name}=`))
      .map((part) => percentDecodeBytes(part.slice(`${name}=`.length)))
  const [[secret = null], [key], [givenPrefix]] = [
    parameters('secret'),
    parameters('key'),
    parameters('prefix'),
  ]
  const [first = ''] = parts
  if (first.startsWith('secret=')) return { route: null, secret }
  const tab = first === '' ? 'keys' : first
  if (!isTab(tab)) return null
  const prefix = givenPrefix ?? parentOf(key ?? '')
  const pageEnds = parameters('after').filter((name) => name.startsWith(prefix))
  const list: Route = { tab, prefix, pageEnds, panel: parts.includes('new') ? { type: 'new-key' } : null }
  return { route: key ? { ...routeToKey(key, list), tab } : list, secret }
}

const isTab = (name: string): name is Tab => Object.hasOwn(TABS, name)
