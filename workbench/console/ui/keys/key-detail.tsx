/** Shows one key, and changes it. Each change is conditional on the version that the user has seen. */
import { useMemo, useState } from 'preact/hooks'
import { formatDateAndTime } from '../words.ts'
import { describeSize, type KeyContent, writeKey } from './api.ts'
import { SHOWN_BYTES_MAX, toHex, toLine } from './bytes.ts'
import { Card, Editor, SaveButtons, useWrite } from './key-form.tsx'
import { type Edit, type SeenVersion, unsaved } from './unsaved.ts'
import { toEditableValue, toShownText, whyNotJson } from './value-text.ts'

/** A change that the user has begun. */
type Draft = Edit | (SeenVersion & { readonly type: 'deletion' })

interface KeyDetailProps {
  readonly name: string
  /** Null if the key is absent, and undefined while it is being read. */
  readonly content: KeyContent | null | undefined
  readonly error: string | undefined
  onWritten(): void
}

export function KeyDetail({ name, content, error, onWritten }: KeyDetailProps) {
  const [draft, setDraft] = useDraft(name)
  const { problem, isBusy, write } = useWrite()
  const apply = async (change: Draft) => {
    const attempt = () =>
      writeKey(name, change.type === 'edit' ? change.original.encode(change.text) : null, change.etag)
    const conflict = 'Nothing was written, because somebody else has changed this key.'
    if (await write(attempt, conflict)) setDraft(null)
    onWritten()
  }
  const isOutdated =
    draft !== null && !isBusy && content !== undefined && draft.etag !== (content?.etag ?? null)
  return (
    <Card label="key" problem={error ?? problem}>
      <h2>
        <code>{toLine(name)}</code>
      </h2>
      {content === null && <p class="hint">This key does not exist.</p>}
      {content && <Facts content={content} />}
      {content && (draft?.type !== 'edit' || isOutdated) && <Content content={content} />}
      {isOutdated && <OutdatedDraft draft={draft} content={content} onGoOn={setDraft} />}
      {draft === null && content && <Actions content={content} onBegin={setDraft} />}
      {draft?.type === 'edit' && (
        <>
          <Editor text={draft.text} onInput={(text) => setDraft({ ...draft, text })} />
          {draft.original.note !== null && <p class="hint">{draft.original.note}</p>}
          <SaveButtons
            label={draft.etag === null ? 'Create' : 'Save'}
            isDisabled={isBusy || content === undefined}
            text={draft.text}
            findJsonProblem={() => ((content?.isJson ?? draft.wasJson) ? whyNotJson(draft.text) : null)}
            onSave={() => void apply(draft)}
            onCancel={() => setDraft(null)}
          />
        </>
      )}
      {draft?.type === 'deletion' && (
        <p class="keys-tools">
          <button type="button" class="danger" disabled={isBusy} onClick={() => void apply(draft)}>
            Delete for good
          </button>
          <button type="button" onClick={() => setDraft(null)}>
            Cancel
          </button>
        </p>
      )}
    </Card>
  )
}

interface OutdatedDraftProps {
  readonly draft: Draft
  readonly content: KeyContent | null
  onGoOn(draft: Draft): void
}

/** Says what has happened to the key since the user began, and offers to go on from there if that is safe. */
function OutdatedDraft({ draft, content, onGoOn }: OutdatedDraftProps) {
  const link = (text: string, seen: Partial<SeenVersion>) => (
    <button type="button" class="link" onClick={() => onGoOn({ ...draft, ...seen })}>
      {text}
    </button>
  )
  const isEdit = draft.type === 'edit'
  return (
    <p class="notice" role="status">
      This key {content === null ? 'was deleted' : 'has changed'} since you began with version {draft.version}
      .{' '}
      {content === null
        ? isEdit && link('Go on, and create it again without an expiry', { etag: null })
        : isEdit && content.type !== 'string'
          ? `It now holds a ${content.type}, which an edit cannot replace.`
          : link(`Go on from version ${content.version}`, { version: content.version, etag: content.etag })}
    </p>
  )
}

/** Holds the draft of a key. An edit that has changed the text is also kept while the key is not shown. */
function useDraft(name: string): [Draft | null, (draft: Draft | null) => void] {
  const [draft, setDraft] = useState<Draft | null>(unsaved.editsByKey.get(name) ?? null)
  const setAndKeep = (next: Draft | null) => {
    if (next?.type === 'edit' && next.text !== next.original.text) unsaved.editsByKey.set(name, next)
    else unsaved.editsByKey.delete(name)
    setDraft(next)
  }
  return [draft, setAndKeep]
}

function Actions({ content, onBegin }: { readonly content: KeyContent; onBegin(draft: Draft): void }) {
  const { value, version, etag, size, isJson } = content
  const edit = (bytes: string) => {
    const original = toEditableValue(bytes)
    onBegin({ type: 'edit', version, etag, original, wasJson: isJson, text: original.text })
  }
  return (
    <p class="keys-tools">
      {value !== null && size <= SHOWN_BYTES_MAX && (
        <button type="button" onClick={() => edit(value)}>
          Edit
        </button>
      )}
      <span class="spring" />
      <button type="button" class="danger" onClick={() => onBegin({ type: 'deletion', version, etag })}>
        Delete
      </button>
    </p>
  )
}

function Facts({ content }: { readonly content: KeyContent }) {
  const { type, isJson, version, expiresAt } = content
  const facts = {
    type: isJson ? `${type}, JSON` : type,
    size: describeSize(content),
    version,
    expires: expiresAt === undefined ? 'never' : formatDateAndTime(expiresAt),
  }
  return (
    <dl>
      {Object.entries(facts).map(([name, fact]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{fact}</dd>
        </div>
      ))}
    </dl>
  )
}

const Content = ({ content }: { readonly content: KeyContent }) =>
  content.value === null ? <Members {...content} /> : <Value {...content} value={content.value} />

function Value({ value, isJson, size }: KeyContent & { readonly value: string }) {
  const text = useMemo(() => toShownText(value, isJson), [value, isJson])
  return (
    <>
      <pre class="keys-value">{text ?? toHex(value)}</pre>
      {text === null && (
        <p class="hint">The value is not plain text, so its bytes are shown in hexadecimal.</p>
      )}
      {size > SHOWN_BYTES_MAX && (
        <p class="hint">The value is too long to edit here, and only its beginning is shown.</p>
      )}
    </>
  )
}

function describeSelection(type: string, count: number): string {
  if (type === 'zset') return `the ${count} with the lowest scores`
  return type === 'list' ? `the first ${count}` : `${count} of them, chosen in no order`
}

const Members = ({ members, size, type }: KeyContent) => (
  <>
    <div class="keys-value">
      <table>
        <tbody>
          {members.map((member, i) => (
            <tr key={i}>
              <th>{type === 'list' ? i : member.field}</th>
              <td>{member.value}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </div>
    <p class="hint">
      {members.length < size && `These are ${describeSelection(type, members.length)}. `}A Redis client can
      change them.
    </p>
  </>
)
