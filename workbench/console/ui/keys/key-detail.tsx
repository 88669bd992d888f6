/** Shows one key, and changes it. Each change is conditional on the version that the user has seen. */
import { useEffect, useRef, useState } from 'preact/hooks'
import { type KeyContent, writeKey } from './api.ts'
import { fromHex, fromText, SHOWN_BYTES_MAX, toEditableText, toHex, toLine } from './bytes.ts'
import { expiryInWords, sizeInWords } from './words.ts'

/** A change that the user has begun. It is based on `version`. Without a text, it is a deletion. */
interface Draft {
  readonly version: number
  readonly etag: string
  readonly text: string | null
  readonly isHex: boolean
}

interface KeyDetailProps {
  readonly name: string
  /** Null if the key is absent, and undefined while it is being read. */
  readonly content: KeyContent | null | undefined
  readonly error: string | undefined
  onWritten(): void
}

export function KeyDetail({ name, content, error, onWritten }: KeyDetailProps) {
  const [draft, setDraft] = useState<Draft | null>(null)
  const { problem, isBusy, write } = useWrite()
  const save = async ({ etag, text, isHex }: Draft) => {
    const parse = isHex ? parseHex : fromText
    const attempt = () => writeKey(name, text === null ? null : parse(text), etag)
    const conflict = 'Nothing was written, because somebody else has changed this key.'
    if (await write(attempt, conflict)) setDraft(null)
    onWritten()
  }
  const isOutdated = draft !== null && !isBusy && draft.etag !== content?.etag
  return (
    <Card label="key" problem={error ?? problem}>
      <h2>
        <code>{toLine(name)}</code>
      </h2>
      {content === null && <p class="hint">This key does not exist.</p>}
      {content && <Facts content={content} />}
      {content && (draft?.text == null || isOutdated) && <Value content={content} />}
      {isOutdated && (
        <p class="notice" role="status">
          This key has changed since you began with version {draft.version}.{' '}
          {content && (
            <button
              type="button"
              class="link"
              onClick={() => setDraft({ ...draft, version: content.version, etag: content.etag })}
            >
              Go on from version {content.version}
            </button>
          )}
        </p>
      )}
      {draft?.text != null && <Editor text={draft.text} onInput={(text) => setDraft({ ...draft, text })} />}
      <p class="keys-tools">
        {draft !== null ? (
          <>
            <button
              type="button"
              class={draft.text === null ? 'danger' : 'primary'}
              disabled={isBusy}
              onClick={() => void save(draft)}
            >
              {draft.text === null ? 'Delete for good' : 'Save'}
            </button>
            <button type="button" onClick={() => setDraft(null)}>
              Cancel
            </button>
          </>
        ) : (
          content && <Actions content={content} onBegin={setDraft} />
        )}
      </p>
    </Card>
  )
}

function Actions({ content, onBegin }: { readonly content: KeyContent; onBegin(draft: Draft): void }) {
  const { value, version, etag, size } = content
  const edit = (bytes: string) => {
    const text = toEditableText(bytes)
    onBegin({ version, etag, text: text ?? toHex(bytes), isHex: text === null })
  }
  return (
    <>
      {value !== null && size <= SHOWN_BYTES_MAX && (
        <button type="button" onClick={() => edit(value)}>
          Edit
        </button>
      )}
      <span class="spring" />
      <button
        type="button"
        class="danger"
        onClick={() => onBegin({ version, etag, text: null, isHex: false })}
      >
        Delete
      </button>
    </>
  )
}

export function NewKey({ prefix, onCreated }: { readonly prefix: string; onCreated(key: string): void }) {
  const [name, setName] = useState(prefix)
  const [text, setText] = useState('')
  const { problem, isBusy, write } = useWrite()
  const create = async () => {
    const conflict = 'Nothing was written, because this key exists.'
    if (await write(() => writeKey(fromText(name), fromText(text), null), conflict)) onCreated(fromText(name))
  }
  return (
    <Card label="new key" problem={problem}>
      <input
        type="text"
        aria-label="key"
        placeholder="key"
        value={name}
        onInput={({ currentTarget }) => setName(currentTarget.value)}
      />
      <Editor text={text} onInput={setText} />
      <p class="keys-tools">
        <button type="button" class="primary" disabled={isBusy || name === ''} onClick={() => void create()}>
          Create
        </button>
      </p>
    </Card>
  )
}

function useWrite() {
  const [problem, setProblem] = useState<string | null>(null)
  const [isBusy, setIsBusy] = useState(false)
  const write = async (attempt: () => Promise<boolean>, conflict: string): Promise<boolean> => {
    setIsBusy(true)
    try {
      const isApplied = await attempt()
      setProblem(isApplied ? null : conflict)
      return isApplied
    } catch (error) {
      setProblem((error as Error).message)
      return false
    } finally {
      setIsBusy(false)
    }
  }
  return { problem, isBusy, write }
}

function parseHex(text: string): string {
  const bytes = fromHex(text)
  if (bytes === null) throw new Error('This value is binary: write each byte as two hexadecimal digits.')
  return bytes
}

function Card(props: {
  readonly label: string
  readonly problem: string | null
  readonly children: preact.ComponentChildren
}) {
  const card = useRef<HTMLElement>(null)
  // On a phone, the card is above the list.
  useEffect(() => card.current?.scrollIntoView({ block: 'nearest' }), [])
  return (
    <section class="keys-card" aria-label={props.label} ref={card}>
      {props.children}
      {props.problem !== null && (
        <p class="notice" role="alert">
          {props.problem}
        </p>
      )}
    </section>
  )
}

const Editor = ({ text, onInput }: { readonly text: string; onInput(text: string): void }) => (
  <textarea
    aria-label="value"
    placeholder="value"
    rows={8}
    spellcheck={false}
    value={text}
    onInput={({ currentTarget }) => onInput(currentTarget.value)}
  />
)

function Facts({ content }: { readonly content: KeyContent }) {
  const { type, version } = content
  const facts = { type, size: sizeInWords(content), version, expires: expiryInWords(content) }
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

function Value({ content: { value, members, size, type } }: { readonly content: KeyContent }) {
  if (value === null)
    return (
      <>
        <div class="keys-value">
          <table>
            <tbody>
              {members.map((member, i) => (
                <tr key={i}>
                  <th>{type === 'list' ? i : toLine(member.field)}</th>
                  <td>{`${toLine(member.value)}${member.isCut ? '…' : ''}`}</td>
                </tr>
              ))}
            </tbody>
          </table>
        </div>
        <p class="hint">
          {members.length < size && `These are the first ${members.length}. `}A Redis client can change them.
        </p>
      </>
    )
  const text = toEditableText(value)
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
