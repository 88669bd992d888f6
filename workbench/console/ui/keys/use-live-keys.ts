/** Reads a page of keys and the open key, and reads them again when a change affects them. */
import { useMemo } from 'preact/hooks'
import { isGroup, type KeyChange, listKeys, readHistory, readKey } from './api.ts'
import { type StreamState, useChanges, useFresh } from './use-fresh.ts'

const CHANGES_SHOWN = 8

interface ShownKeys {
  readonly prefix: string
  /** The key after which the page begins, or null for the first page. */
  readonly after: string | null
  /** The name of the key that is open. */
  readonly openKey: string | null
  readonly mayStream: boolean
}

export function useLiveKeys({ prefix, after, openKey, mayStream }: ShownKeys) {
  const [page, relist] = useFresh(JSON.stringify([prefix, after]), (signal) =>
    listKeys(prefix, after, signal),
  )
  const [content, rereadContent] = useFresh(openKey ?? '', async (signal) =>
    openKey === null ? null : readKey(openKey, signal),
  )
  const [history, rereadHistory] = useFresh(openKey ?? '', async (signal) =>
    openKey === null ? null : readHistory(openKey, signal),
  )
  const reread = () => {
    rereadContent()
    rereadHistory()
  }
  const recent = useMemo(() => ({ changes: [] as readonly KeyChange[] }), [prefix])
  // Here `useFresh` only limits how often the list of changes is redrawn.
  const [{ value: changes = [] }, showChanges] = useFresh(prefix, async () => recent.changes)
  const { entries = [], hasMore = false, isGrants = false } = page.value ?? {}
  const affectsPage = ({ key, deleted }: KeyChange) => {
    // Inside a listed group, only a deletion can change the page: it may remove the group.
    if (entries.some((entry) => isGroup(entry) && key.startsWith(entry.name))) return deleted
    return key > (after ?? '') && (!hasMore || key <= (entries.at(-1)?.name ?? ''))
  }
  // A user who may not read the whole prefix may still read the open key.
  const followed = isGrants ? openKey : prefix
  const stream = useChanges(mayStream ? followed : null, (arrived) => {
    // Null means that changes may have been missed.
    if (!isGrants && (arrived === null || arrived.some(affectsPage))) relist()
    if (arrived === null || arrived.some(({ key }) => key === openKey)) reread()
    recent.changes = withoutRepeats([...recent.changes, ...(arrived ?? [])]).slice(-CHANGES_SHOWN)
    showChanges()
  })
  const refresh = () => {
    relist()
    reread()
  }
  // An open stream is not enough: a read that has failed leaves an old value on the screen.
  const state: StreamState = page.error === undefined && content.error === undefined ? stream : 'lost'
  return { page, content, history, changes, state: followed === null ? null : state, refresh }
}

/** The items of a list have no names, so one write of several items arrives as several equal changes. */
const withoutRepeats = (changes: readonly KeyChange[]): KeyChange[] =>
  changes.filter(({ seq, key, field }, i) => {
    const previous = changes[i - 1]
    return previous?.seq !== seq || previous.key !== key || previous.field !== field
  })
