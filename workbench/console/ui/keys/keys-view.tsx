/** Browses the keys by prefix. Only one page of them is in the browser at a time. */
import { useRef, useState } from 'preact/hooks'
import { isGroup, type KeyChange, type ListEntry, listKeys, readKey, SEPARATORS } from './api.ts'
import { fromText, toLine, toText } from './bytes.ts'
import { KeyDetail, NewKey } from './key-detail.tsx'
import { useChanges, useFresh } from './use-fresh.ts'
import { sizeInWords } from './words.ts'

/** The content of the side panel: an existing key, or the form for a new one. */
type Choice = { readonly type: 'key'; readonly name: string } | { readonly type: 'new-key' }

const CHANGES_SHOWN = 8

export function KeysView() {
  const [prefix, setPrefix] = useState('')
  /** The key after which each page begins, from the second page up to the one that is shown. */
  const [pageStarts, setPageStarts] = useState<readonly string[]>([])
  const [chosen, setChosen] = useState<Choice | null>(null)
  const chooseKey = (name: string) => setChosen({ type: 'key', name })
  const recentChanges = useRef<readonly KeyChange[]>([])
  const after = pageStarts.at(-1) ?? null
  const name = chosen?.type === 'key' ? chosen.name : null
  const [page, relist] = useFresh(JSON.stringify([prefix, after]), () => listKeys(prefix, after))
  const [content, reread] = useFresh(name ?? '', async () => (name === null ? null : readKey(name)))
  // Here `useFresh` only limits how often the list of changes is redrawn.
  const [{ value: changes = [] }, showChanges] = useFresh(prefix, async () => recentChanges.current)
  const { entries = [], hasMore = false } = page.value ?? {}
  const affectsPage = ({ key, deleted }: KeyChange) => {
    // Inside a listed group, only a deletion can change the page: it may remove the group.
    if (entries.some((entry) => isGroup(entry) && key.startsWith(entry.name))) return deleted
    return key > (after ?? '') && (!hasMore || key <= (entries.at(-1)?.name ?? ''))
  }
  const isLive = useChanges(prefix, (arrived) => {
    // Null means that changes may have been missed.
    if (arrived === null || arrived.some(affectsPage)) relist()
    if (arrived === null || arrived.some(({ key }) => key === name)) reread()
    recentChanges.current = [...recentChanges.current, ...(arrived ?? [])].slice(-CHANGES_SHOWN)
    showChanges()
  })
  const browse = (next: string) => {
    recentChanges.current = []
    setPrefix(next)
    setPageStarts([])
    if (!name?.startsWith(next)) setChosen(null)
  }
  const onWritten = () => {
    relist()
    reread()
  }
  const onCreated = (key: string) => {
    if (!key.startsWith(prefix)) browse('')
    chooseKey(key)
    onWritten()
  }
  return (
    <div class="keys">
      <div class="keys-tools">
        <button type="button" disabled={prefix === ''} onClick={() => browse(parentOf(prefix))}>
          Up
        </button>
        <input
          type="text"
          aria-label="prefix"
          placeholder="prefix, such as user:"
          spellcheck={false}
          autocapitalize="off"
          value={toText(prefix) ?? toLine(prefix)}
          onInput={({ currentTarget }) => browse(fromText(currentTarget.value))}
        />
        <button type="button" onClick={() => setChosen({ type: 'new-key' })}>
          New key
        </button>
      </div>
      <section class="keys-page" aria-label="keys">
        {page.error !== undefined && (
          <p class="notice" role="alert">
            {page.error}
          </p>
        )}
        {page.value !== undefined && entries.length === 0 && (
          <p class="hint">{prefix === '' ? 'The store is empty.' : 'No key begins with this prefix.'}</p>
        )}
        <ul>
          {entries.map((entry) => (
            <li key={entry.name}>
              <EntryButton
                entry={entry}
                isChosen={entry.name === name}
                onPress={() => (isGroup(entry) ? browse(entry.name) : chooseKey(entry.name))}
              />
            </li>
          ))}
        </ul>
        {(hasMore || after !== null) && (
          <p class="keys-tools">
            <button
              type="button"
              disabled={after === null}
              onClick={() => setPageStarts(pageStarts.slice(0, -1))}
            >
              Previous
            </button>
            <button
              type="button"
              disabled={!hasMore}
              onClick={() => setPageStarts([...pageStarts, entries.at(-1)?.name ?? ''])}
            >
              Next
            </button>
          </p>
        )}
      </section>
      <div class="keys-side">
        {name !== null ? (
          <KeyDetail
            key={name}
            name={name}
            content={content.value}
            error={content.error}
            onWritten={onWritten}
          />
        ) : (
          chosen?.type === 'new-key' && <NewKey prefix={toText(prefix) ?? ''} onCreated={onCreated} />
        )}
        <Changes changes={changes} isLive={isLive} onChoose={chooseKey} />
      </div>
    </div>
  )
}

/** Returns `user:` for `user:42:`, and the empty prefix for `user:`. */
function parentOf(prefix: string): string {
  const separatorAt = [...prefix.slice(0, -1)].findLastIndex((char) => SEPARATORS.includes(char))
  return prefix.slice(0, separatorAt + 1)
}

function EntryButton(props: { readonly entry: ListEntry; readonly isChosen: boolean; onPress(): void }) {
  const { entry, isChosen, onPress } = props
  return (
    <button type="button" aria-current={isChosen} onClick={onPress}>
      <code class={isGroup(entry) ? 'group' : ''}>{toLine(entry.name)}</code>
      {isGroup(entry) ? (
        <span class="hint">›</span>
      ) : (
        // A new version is a new element, which flashes.
        <span key={entry.version} class="hint arrives">
          {entry.type !== 'string' && `${entry.type}, `}
          {sizeInWords(entry)}
          {entry.expiresAt !== undefined && ', expires'}
        </span>
      )}
    </button>
  )
}

function Changes(props: {
  readonly changes: readonly KeyChange[]
  readonly isLive: boolean
  onChoose(key: string): void
}) {
  const { changes, isLive, onChoose } = props
  return (
    <section class="keys-changes" aria-label="changes">
      <h3>
        Changes
        <span class={`live-status ${isLive ? '' : 'lost'}`} role="status">
          {isLive ? 'live' : 'not connected'}
        </span>
      </h3>
      {changes.length === 0 && <p class="hint">The writes of all clients to these keys appear here.</p>}
      <ol>
        {changes.toReversed().map(({ key, field, seq, deleted }) => (
          <li key={JSON.stringify([seq, key, field])} class="arrives">
            <button type="button" class="link" onClick={() => onChoose(key)}>
              <code>{toLine(field ? `${key} ${field}` : key)}</code>
            </button>
            <span class="hint">{deleted ? 'deleted' : `version ${seq}`}</span>
          </li>
        ))}
      </ol>
    </section>
  )
}
