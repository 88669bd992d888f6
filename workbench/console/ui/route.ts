/**
 * The addresses of the page, such as `#cluster` and `#keys&key=user:42`. Names are percent-encoded bytes, so
 * every key has an address. The functions are pure.
 */
import { percentDecodeBytes, percentEncodeBytes } from './keys/bytes.ts'

export const TABS = { keys: 'Keys', cluster: 'Cluster', health: 'Health' }
export type Tab = keyof typeof TABS

/** The characters after which the list of keys forms groups. */
export const SEPARATORS = ':/'

export interface Route {
  readonly tab: Tab
  /** The prefix whose keys are listed. */
  readonly prefix: string
  /** The content of the side panel: a key that begins with the prefix, or the form for a new key. */
  readonly panel: { readonly type: 'key'; readonly name: string } | { readonly type: 'new-key' } | null
}

export const routeToTab = (tab: Tab): Route => ({ tab, prefix: '', panel: null })

/** Opens a key beside the keys of `prefix`, or beside those of its own group if it is not one of them. */
export const routeToKey = (name: string, prefix: string | null = null): Route => ({
  tab: 'keys',
  prefix: prefix !== null && name.startsWith(prefix) ? prefix : parentOf(name),
  panel: { type: 'key', name },
})

/** Returns `user:` for `user:42` and for `user:42:`, and the empty prefix for `user:`. */
export function parentOf(name: string): string {
  const separatorAt = [...name.slice(0, -1)].findLastIndex((char) => SEPARATORS.includes(char))
  return name.slice(0, separatorAt + 1)
}

/** Returns the fragment of a route, with its `#`. It never has the secret. */
export function formatRoute({ tab, prefix, panel }: Route): string {
  const defaultPrefix = panel?.type === 'key' ? parentOf(panel.name) : ''
  const parts = [`#${tab}`]
  if (prefix !== defaultPrefix) parts.push(`prefix=${percentEncodeBytes(prefix)}`)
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
  const parameter = (name: string) => {
    const part = parts.find((each) => each.startsWith(`${name}=`))
    return part === undefined ? null : percentDecodeBytes(part.slice(`${name}=`.length))
  }
  const [secret, prefix, key] = [parameter('secret'), parameter('prefix'), parameter('key')]
  const [first = ''] = parts
  if (first.startsWith('secret=')) return { route: null, secret }
  const tab = first === '' ? 'keys' : first
  if (!isTab(tab)) return null
  if (tab !== 'keys') return { route: routeToTab(tab), secret }
  if (key) return { route: routeToKey(key, prefix), secret }
  return {
    route: { tab, prefix: prefix ?? '', panel: parts.includes('new') ? { type: 'new-key' } : null },
    secret,
  }
}

const isTab = (name: string): name is Tab => Object.hasOwn(TABS, name)
