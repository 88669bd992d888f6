/** Reduces the view of a simulated cluster to the few things that a figure of the essay shows. */
import type {
  ClientOperationView,
  KeyVersionView,
  LeaseView,
  MessageView,
  SimulatedClusterView,
} from '../board/view.ts'

export interface EssayFigureState {
  readonly servers: readonly EssayFigureServer[]
  /** The members of the chain as the coordinator has decided them, head first. */
  readonly members: readonly string[]
  readonly messages: readonly EssayFigureMessage[]
  /** The operations of each client since the story began. */
  readonly operations: Readonly<Record<string, readonly EssayFigureOperation[]>>
  /** The links that are cut, each as its sender and its receiver. */
  readonly cut: readonly (readonly [string, string])[]
}

export interface EssayFigureServer {
  readonly name: string
  /** The role that the server believes it has, or `dead`. */
  readonly role: string
  /** The versions of the one key, oldest first. */
  readonly versions: readonly KeyVersionView[]
  readonly lease: LeaseView | null
}

export type EssayFigureMessageKind = 'write' | 'ack' | 'query' | 'read'

export interface EssayFigureMessage extends Pick<MessageView, 'id' | 'from' | 'to' | 'sentMs' | 'dueMs'> {
  readonly sort: EssayFigureMessageKind
  /** A value, or one sign. */
  readonly sign: string
}

export interface EssayFigureOperation extends Pick<ClientOperationView, 'id' | 'state'> {
  /** The value that is written, or that was read. It is null while a read has no answer. */
  readonly value: string | null
}

/** Every run of the essay begins like this. A figure shows it while its run is recorded. */
export const INITIAL_ESSAY_FIGURE_STATE: EssayFigureState = {
  servers: ['head', 'middle', 'tail'].map((role, i) => ({
    name: `n${i + 1}`,
    role,
    versions: [{ version: 1, value: 'A', state: 'clean' }],
    lease: null,
  })),
  members: ['n1', 'n2', 'n3'],
  messages: [],
  operations: {},
  cut: [],
}

/**
 * @param story.end - the last view of the run. It has the answers of the reads, which their replies carry.
 * @param story.fromMs - earlier operations only prepare the run, and are left out.
 */
export function viewToEssayFigureState(
  view: SimulatedClusterView,
  story: { readonly end: SimulatedClusterView; readonly fromMs: number },
): EssayFigureState {
  const operations = view.clients.map(({ name, operations }) => [
    name,
    operations
      .filter(({ calledMs }) => calledMs >= story.fromMs)
      .map((operation) => ({ id: operation.id, state: operation.state, value: valueIn(operation) })),
  ])
  return {
    servers: view.servers.map(({ name, state, replicas: [replica], lease }) => ({
      name,
      role: state === 'up' ? (replica?.role ?? '') : 'dead',
      versions: replica?.keys[0]?.versions.toReversed() ?? [],
      lease,
    })),
    members: view.configs[0]?.members.map(({ server }) => server) ?? [],
    messages: view.messages.flatMap((message) => {
      const shown = message.routine ? null : shownAs(message, story.end)
      const { id, from, to, sentMs, dueMs } = message
      return shown === null || dueMs === null ? [] : { id, from, to, sentMs, dueMs, ...shown }
    }),
    operations: Object.fromEntries(operations),
    cut: view.links.filter(({ cut }) => cut).map(({ from, to }) => [from, to]),
  }
}

function valueIn({ text, state, answer }: ClientOperationView): string | null {
  if (text.startsWith('put')) return text.at(-1) ?? null
  return state === 'ok' ? (answer?.[0] ?? null) : null
}

/** Returns null for a message that the essay does not introduce. */
function shownAs(
  message: MessageView,
  end: SimulatedClusterView,
): Pick<EssayFigureMessage, 'sort' | 'sign'> | null {
  const { kind, fields, from, to, sentMs } = message
  const valueAt = (client: string) => {
    const { operations = [] } = end.clients.find(({ name }) => name === client) ?? {}
    const operation = operations.findLast(({ calledMs }) => calledMs <= sentMs)
    return (operation && valueIn(operation)) ?? ''
  }
  if (kind === 'append') {
    const value = fields.map(({ value }) => /^x=(\w)/.exec(value)?.[1]).find(Boolean)
    return value === undefined ? null : { sort: 'write', sign: value }
  }
  if (kind === 'write') return { sort: 'write', sign: valueAt(from) }
  if (kind === 'ack' || kind === 'write-reply') return { sort: 'ack', sign: '✓' }
  if (kind === 'version-query') return { sort: 'query', sign: '?' }
  if (kind === 'version-reply') return { sort: 'query', sign: '!' }
  if (kind === 'read') return { sort: 'read', sign: '?' }
  return kind === 'read-reply' ? { sort: 'read', sign: valueAt(to) } : null
}
