/** Browses the keys by prefix. Only one page of them is in the browser at a time. */
import { useEffect } from 'preact/hooks'
import { parentOf, type Route, routeToKey } from '../route.ts'
import { WithCode } from '../with-code.tsx'
import { describeSize, isGroup, type KeyChange, type KeyPage, type ListEntry } from './api.ts'
import { fromText, toLabel, toLine, toText } from './bytes.ts'
import { KeyDetail } from './key-detail.tsx'
import { KeyHistory } from './key-history.tsx'
import { NewKey } from './new-key.tsx'
import { unsaved } from './unsaved.ts'
import type { StreamState } from './use-fresh.ts'
import { useLiveKeys } from './use-live-keys.ts'

interface KeysViewProps {
  readonly route: Route
  navigate(route: Route, options?: { readonly replace: boolean }): void
}

export function KeysView({ route, navigate, mayStream }: KeysViewProps & { readonly mayStream: boolean }) {
  const { prefix, pageEnds, panel } = route
  const openKey = panel?.type === 'key' ? panel.name : null
  const after = pageEnds.at(-1) ?? null
  const { page, content, history, changes, state, refresh } = useLiveKeys({
    prefix,
    after,
    openKey,
    mayStream,
  })
  const chooseKey = (key: string) => navigate(routeToKey(key, route))
  const routeToPrefix = (next: string) => ({
    ...route,
    prefix: next,
    pageEnds: [],
    panel: openKey?.startsWith(next) ? panel : null,
  })
  const browse = (next: string) => navigate(routeToPrefix(next))
  const onCreated = (key: string) => {
    navigate(routeToKey(key, route), { replace: true })
    refresh()
  }
  // The card shows its own error only if it says more than that of the list.
  const keyError = content.error === page.error ? undefined : content.error
  const isOld = state === 'lost' && (page.value?.isGrants === false || Boolean(content.value))
  return (
    <div class={`keys ${isOld ? 'is-old' : ''}`}>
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
      {(isOld || page.error !== undefined) && (
        <p class="notice keys-problem" role="alert">
          {isOld && <b>What you see may be out of date. </b>}
          <WithCode text={page.error ?? (keyError === undefined ? 'The cluster does not confirm it.' : '')} />
        </p>
      )}
      <UnsavedNotice route={route} navigate={navigate} />
      <KeyList
        route={route}
        navigate={navigate}
        page={page.value}
        onChoose={(entry) => (isGroup(entry) ? browse(entry.name) : chooseKey(entry.name))}
      />
      <div class="keys-side">
        {openKey !== null ? (
          <KeyDetail
            key={openKey}
            name={openKey}
            content={content.value}
            error={keyError}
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
        <KeyHistory history={history.value} error={state === 'lost' ? undefined : history.error} />
        {state !== null && <Changes changes={changes} state={state} onChoose={chooseKey} />}
      </div>
    </div>
  )
}

interface KeyListProps extends KeysViewProps {
  /** Undefined while the page is being read. */
  readonly page: KeyPage | undefined
  onChoose(entry: ListEntry): void
}

function KeyList({ route, navigate, page, onChoose }: KeyListProps) {
  const { prefix, pageEnds, panel } = route
  const { entries = [], hasMore = false, isGrants = false } = page ?? {}
  const isFirstPage = pageEnds.length === 0
  const isEmpty = page !== undefined && entries.length === 0
  const previousPage = { ...route, pageEnds: pageEnds.slice(0, -1) }
  const nextPage = { ...route, pageEnds: [...pageEnds, entries.at(-1)?.name ?? ''] }
  useEffect(() => {
    // `navigate` renders at once, which an effect must not do.
    if (isEmpty && !isFirstPage) queueMicrotask(() => navigate(previousPage, { replace: true }))
  }, [page])
  const openKey = panel?.type === 'key' ? panel.name : null
  return (
    <section class="keys-page" aria-label="keys">
      {isGrants && (
        <p class="hint">
          {isEmpty ? 'Your user may read no keys.' : 'Your user may read only these prefixes:'}
        </p>
      )}
      {isEmpty && isFirstPage && !isGrants && (
        <p class="hint">{prefix === '' ? 'The store is empty.' : 'No key begins with this prefix.'}</p>
      )}
      <ul>
        {entries.map((entry) => (
          <li key={entry.name}>
            <EntryButton entry={entry} isOpen={entry.name === openKey} onPress={() => onChoose(entry)} />
          </li>
        ))}
      </ul>
      {(hasMore || !isFirstPage) && (
        <p class="keys-tools">
          <button type="button" disabled={isFirstPage} onClick={() => navigate(previousPage)}>
            Previous
          </button>
          <button type="button" disabled={!hasMore} onClick={() => navigate(nextPage)}>
            Next
          </button>
        </p>
      )}
    </section>
  )
}

/** Links to the unsaved changes that are not on the screen. */
function UnsavedNotice({ route, navigate }: KeysViewProps) {
  const { panel } = route
  const links = [...unsaved.editsByKey.keys()]
    .filter((name) => panel?.type !== 'key' || name !== panel.name)
    .map((name) => ({ text: toLabel(name), target: routeToKey(name, route) }))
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
      <code class={isGroup(entry) ? 'group' : ''}>{toLabel(entry.name)}</code>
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

const STATE_WORDS = { connecting: 'connecting…', live: 'live', lost: 'not connected' }

function Changes(props: {
  readonly changes: readonly KeyChange[]
  readonly state: StreamState
  onChoose(key: string): void
}) {
  const { changes, state, onChoose } = props
  return (
    <section class="keys-changes" aria-label="changes">
      <h3>
        Changes
        <span class={`live-status ${state}`} role="status">
          {STATE_WORDS[state]}
        </span>
      </h3>
      {changes.length === 0 && <p class="hint">The writes of all clients to these keys appear here.</p>}
      <ol>
        {changes.toReversed().map(({ key, field, seq, deleted }) => (
          <li key={JSON.stringify([seq, key, field])} class="arrives">
            <button type="button" class="link" onClick={() => onChoose(key)}>
              <code>{field ? `${toLabel(key)} ${toLabel(field)}` : toLabel(key)}</code>
            </button>
            <span class="hint">{deleted ? 'deleted' : field === null ? `version ${seq}` : 'changed'}</span>
          </li>
        ))}
      </ol>
    </section>
  )
}
