import { DEFAULT_MESSAGE_DELAY_MS, type VisitorAction } from '../../board/action.ts'
import type { MessageView } from '../../board/view.ts'
import { usePageStore } from '../run/page-store.ts'

const FIELDS_SHOWN_MAX = 14
const OTHER_MESSAGES_SHOWN_MAX = 8

const HELD_REASONS: Readonly<Record<NonNullable<MessageView['held']>, string>> = {
  visitor: 'held by you',
  behind: 'waits behind a held message',
  cut: 'waits because its link is cut',
  connecting: 'waits for its link to open',
}

/**
 * Shows the fields of the message under the pointer. A click *pins* the message. The inspector then stays
 * open, and also offers actions, such as dropping the message.
 */
export function MessageInspector(props: {
  readonly message: MessageView
  readonly messagesInFlight: readonly MessageView[]
  readonly isPinned: boolean
}) {
  const { message, messagesInFlight, isPinned } = props
  const othersOnLink = messagesInFlight.filter(
    ({ id, from, to, routine }) =>
      id !== message.id && from === message.from && to === message.to && !routine,
  )
  return (
    <>
      <p class="inspector-title">
        <b>{message.label}</b>
        <span>
          {message.from} → {message.to}
        </span>
      </p>
      <dl>
        {message.fields.slice(0, FIELDS_SHOWN_MAX).map(({ name, value }, i) => (
          <div key={`${name} ${i}`}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
      </dl>
      {message.fields.length > FIELDS_SHOWN_MAX && (
        <p class="hint">and {message.fields.length - FIELDS_SHOWN_MAX} more</p>
      )}
      <p class="hint">
        sent at {message.sentMs.toFixed(1)} ms
        {message.held !== null && `, ${HELD_REASONS[message.held]}`}
      </p>
      {isPinned ? (
        <MessageActions name={message.name} />
      ) : (
        <p class="hint">Click it, or press Enter, to hold, delay or drop it.</p>
      )}
      {isPinned && <OtherMessagesOnLink messages={othersOnLink} />}
    </>
  )
}

/** Offers the actions for the message that the visitor has pinned, such as dropping it. */
function MessageActions({ name }: Pick<MessageView, 'name'>) {
  const page = usePageStore()
  const { player } = page
  const act = (action: Omit<Extract<VisitorAction, { type: 'message' }>, 'type' | 'message'>) =>
    void player.act({ type: 'message', message: name, ...action })
  return (
    <div class="choices">
      <button type="button" onClick={() => act({ do: 'deliver' })}>
        Deliver now
      </button>
      <button type="button" onClick={() => act({ do: 'hold' })}>
        Hold
      </button>
      <button type="button" onClick={() => act({ do: 'delay', byMs: DEFAULT_MESSAGE_DELAY_MS })}>
        Delay {DEFAULT_MESSAGE_DELAY_MS} ms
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

/** Lets the visitor pin another message of the same link. In the figure, they may cover each other. */
function OtherMessagesOnLink({ messages }: { readonly messages: readonly MessageView[] }) {
  const page = usePageStore()
  if (messages.length === 0) return null
  return (
    <div class="choices">
      <span class="hint">also on this link:</span>
      {messages.slice(0, OTHER_MESSAGES_SHOWN_MAX).map(({ id, label }) => (
        <button key={id} type="button" class="link" onClick={() => page.set({ pinned: id })}>
          {label}
        </button>
      ))}
      {messages.length > OTHER_MESSAGES_SHOWN_MAX && (
        <span class="hint">and {messages.length - OTHER_MESSAGES_SHOWN_MAX} more</span>
      )}
    </div>
  )
}
