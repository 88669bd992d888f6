/** Browses the keys by prefix. Only one page of them is in the browser at a time. */
import { useMemo, useState } from 'preact/hooks'
import { parentOf, type Route, routeToKey } from '../route.ts'
import { describeSize, isGroup, type KeyChange, type ListEntry, listKeys, readKey } from './api.ts'
import { fromText, toLine, toText } from './bytes.ts'
import { KeyDetail } from './key-detail.tsx'
import { NewKey } from './new-key.tsx'
import { unsaved } from './unsaved.ts'
import { useChanges, useFresh } from './use-fresh.ts'

interface KeysViewProps {
  readonly route: Route
  navigate(route: Route, options?: { readonly replace: boolean }): void
}

const CHANGES_SHOWN = 8

export function KeysView({ route, navigate }: KeysViewProps) {
  const { prefix, panel } = route
  const openKey = panel?.type === 'key' ? panel.name : null
  const paging = usePaging(prefix)
  const { page, content, changes, isLive, refresh } = useLiveKeys({ prefix, after: paging.after, openKey })
  const chooseKey = (key: string) => navigate(routeToKey(key, prefix))
  const routeToPrefix = (next: string) => ({
    ...route,
    prefix: next,
    panel: openKey?.startsWith(next) ? panel : null,
  })
  const browse = (next: string) => navigate(routeToPrefix(next))
  const onCreated = (key: string) => {
    navigate(routeToKey(key, prefix), { replace: true })
    refresh()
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
          onInput={({ currentTarget }) =>
            navigate(routeToPrefix(fromText(currentTarget.value)), { replace: true })
          }
        />
        <button type="button" onClick={() => navigate({ ...route, panel: { type: 'new-key' } })}>
          New key
        </button>
      </div>
      <UnsavedNotice route={route} navigate={navigate} />
      <KeyList
        prefix={prefix}
        page={page}
        paging={paging}
        openKey={openKey}
        onChoose={(entry) => (isGroup(entry) ? browse(entry.name) : chooseKey(entry.name))}
      />
      <div class="keys-side">
        {openKey !== null ? (
          <KeyDetail
            key={openKey}
            name={openKey}
            content={content.value}
            error={content.error}
            onWritten={refresh}
          />
        ) : (
          panel !== null && (
            <NewKey
              prefix={toText(prefix) ?? ''}
              onCreated={onCreated}
              onCancel={() => navigate({ ...route, panel: null })}
            />
          )
        )}
        <Changes changes={changes} isLive={isLive} onChoose={chooseKey} />
      </div>
    </div>
  )
}

interface KeyListProps {
  readonly prefix: string
  readonly page: ReturnType<typeof useLiveKeys>['page']
  readonly paging: ReturnType<typeof usePaging>
  readonly openKey: string | null
  onChoose(entry: ListEntry): void
}

function KeyList({ prefix, page, paging, openKey, onChoose }: KeyListProps) {
  const { entries = [], hasMore = false } = page.value ?? {}
  return (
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
            <EntryButton entry={entry} isOpen={entry.name === openKey} onPress={() => onChoose(entry)} />
          </li>
        ))}
      </ul>
      {(hasMore || paging.after !== null) && (
        <p class="keys-tools">
          <button type="button" disabled={paging.after === null} onClick={paging.goBack}>
            Previous
          </button>
          <button type="button" disabled={!hasMore} onClick={() => paging.goPast(entries.at(-1)?.name ?? '')}>
            Next
          </button>
        </p>
      )}
    </section>
  )
}

/** Remembers the key after which each page of a prefix begins, up to the page that is shown. */
function usePaging(prefix: string) {
  const [paging, setPaging] = useState({ prefix, starts: [] as readonly string[] })
  const starts = paging.prefix === prefix ? paging.starts : []
  return {
    after: starts.at(-1) ?? null,
    goBack: () => setPaging({ prefix, starts: starts.slice(0, -1) }),
    goPast: (key: string) => setPaging({ prefix, starts: [...starts, key] }),
  }
}

interface ShownKeys {
  readonly prefix: string
  /** The key after which the page begins, or null for the first page. */
  readonly after: string | null
  /** The name of the key that is open. */
  readonly openKey: string | null
}

/** Reads a page of keys and the open key, and reads them again when a change affects them. */
function useLiveKeys({ prefix, after, openKey }: ShownKeys) {
  const [page, relist] = useFresh(JSON.stringify([prefix, after]), () => listKeys(prefix, after))
  const [content, reread] = useFresh(openKey ?? '', async () => (openKey === null ? null : readKey(openKey)))
  const recent = useMemo(() => ({ changes: [] as readonly KeyChange[] }), [prefix])
  // Here `useFresh` only limits how often the list of changes is redrawn.
  const [{ value: changes = [] }, showChanges] = useFresh(prefix, async () => recent.changes)
  const { entries = [], hasMore = false } = page.value ?? {}
  const affectsPage = ({ key, deleted }: KeyChange) => {
    // Inside a listed group, only a deletion can change the page: it may remove the group.
    if (entries.some((entry) => isGroup(entry) && key.startsWith(entry.name))) return deleted
    return key > (after ?? '') && (!hasMore || key <= (entries.at(-1)?.name ?? ''))
  }
  const isLive = useChanges(prefix, (arrived) => {
    // Null means that changes may have been missed.
    if (arrived === null || arrived.some(affectsPage)) relist()
    if (arrived === null || arrived.some(({ key }) => key === openKey)) reread()
    recent.changes = [...recent.changes, ...(arrived ?? [])].slice(-CHANGES_SHOWN)
    showChanges()
  })
  const refresh = () => {
    relist()
    reread()
  }
  return { page, content, changes, isLive, refresh }
}

/** Links to the unsaved changes that are not on the screen. */
function UnsavedNotice({ route, navigate }: KeysViewProps) {
  const { panel } = route
  const links = [...unsaved.editsByKey.keys()]
    .filter((name) => panel?.type !== 'key' || name !== panel.name)
    .map((name) => ({ text: toLine(name), target: routeToKey(name, route.prefix) }))
  if (unsaved.newKey !== null && panel?.type !== 'new-key')
    links.push({ text: 'a new key', target: { ...route, panel: { type: 'new-key' } } })
  if (links.length === 0) return null
  return (
    <p class="notice keys-unsaved" role="status">
      You have not saved:
      {links.map(({ text, target }) => (
        <button key={text} type="button" class="link" onClick={() => navigate(target)}>
          {text}
        </button>
      ))}
    </p>
  )
}

function EntryButton(props: { readonly entry: ListEntry; readonly isOpen: boolean; onPress(): void }) {
  const { entry, isOpen, onPress } = props
  return (
    <button type="button" aria-current={isOpen} onClick={onPress}>
      <code class={isGroup(entry) ? 'group' : ''}>{toLine(entry.name)}</code>
      {isGroup(entry) ? (
        <span class="hint">›</span>
      ) : (
        // With the version as its `key`, the element is created again at each write, and so flashes.
        <span key={entry.version} class="hint arrives">
          {entry.type !== 'string' && `${entry.type}, `}
          {describeSize(entry)}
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
