import type { VisitorAction } from '../../board/action.ts'
import type { MessageView } from '../../board/view.ts'
import { usePageStore } from '../run/page-store.ts'

const FIELDS_MAX = 14
const LISTED_MAX = 8

/**
 * Shows the fields of a message. If the visitor has pinned the message, it also offers actions,
 * such as dropping it.
 */
export function MessageInspector(props: {
  readonly message: MessageView
  /** All messages in flight. Those on the same link may be hidden behind this one. */
  readonly all: readonly MessageView[]
  readonly pinned: boolean
}) {
  const { message, all, pinned } = props
  const onLink = all.filter(({ from, to, routine }) => from === message.from && to === message.to && !routine)
  return (
    <>
      <p class="inspector-title">
        <b>{message.label}</b>
        <span>
          {message.from} → {message.to}
        </span>
      </p>
      <dl>
        {message.fields.slice(0, FIELDS_MAX).map(({ name, value }, i) => (
          <div key={`${name} ${i}`}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
      </dl>
      {message.fields.length > FIELDS_MAX && (
        <p class="hint">and {message.fields.length - FIELDS_MAX} more</p>
      )}
      <p class="hint">
        sent at {message.sentMs.toFixed(1)} ms
        {heldSuffix(message)}
      </p>
      {pinned ? (
        <MessageActions id={message.id} />
      ) : (
        <p class="hint">Click it, or press Enter, to stop, delay or drop it.</p>
      )}
      {pinned && <OtherMessagesOnLink messages={onLink.filter(({ id }) => id !== message.id)} />}
    </>
  )
}

function heldSuffix({ held }: MessageView): string {
  if (held === null) return ''
  return held === 'visitor' ? ', held by you' : `, waits: ${held}`
}

/** Offers the actions for the message that the visitor has pinned, such as dropping it. */
function MessageActions({ id }: Pick<MessageView, 'id'>) {
  const page = usePageStore()
  const { player } = page
  const act = (action: Omit<Extract<VisitorAction, { type: 'message' }>, 'type' | 'id'>) =>
    void player.act({ type: 'message', id, ...action })
  return (
    <div class="choices">
      <button type="button" onClick={() => act({ do: 'deliver' })}>
        Deliver now
      </button>
      <button type="button" onClick={() => act({ do: 'hold' })}>
        Hold
      </button>
      <button type="button" onClick={() => act({ do: 'delay', byMs: 100 })}>
        Delay 100 ms
      </button>
      <button type="button" class="danger" onClick={() => act({ do: 'drop' })}>
        Drop
      </button>
      <button type="button" class="quiet" onClick={() => page.set({ pinned: null })}>
        Unpin
      </button>
    </div>
  )
}

/** Lists the messages with the same sender and receiver. Some of them are hidden behind the displayed one. */
function OtherMessagesOnLink({ messages }: { readonly messages: readonly MessageView[] }) {
  const page = usePageStore()
  if (messages.length === 0) return null
  return (
    <div class="choices">
      <span class="hint">also on this way:</span>
      {messages.slice(0, LISTED_MAX).map(({ id, label }) => (
        <button key={id} type="button" class="link" onClick={() => page.set({ pinned: id })}>
          {label}
        </button>
      ))}
      {messages.length > LISTED_MAX && <span class="hint">and {messages.length - LISTED_MAX} more</span>}
    </div>
  )
}
