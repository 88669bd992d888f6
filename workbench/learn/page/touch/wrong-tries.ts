/** Says why a try has not solved a challenge of the interactive cluster. The history is linearizable then. */
import type { ClientOperationView, SimulatedClusterView } from '../board/view.ts'

/** The servers with which the cluster starts. Any other server was added by the visitor. */
const ORIGINAL_SERVERS = ['n1', 'n2', 'n3']

export const isAddedServer = (name: string): boolean => !ORIGINAL_SERVERS.includes(name)

export function adviseOnDirtyRead(view: SimulatedClusterView): string | null {
  const { writes, lastRead } = operationsOnX(view)
  const newest = writes.at(-1)
  const tail = members(view).at(-1)
  const holdAWrite = 'Write again, and hold the write before it reaches the tail.'
  const isUncommitted = newest !== undefined && writtenValue(newest) !== newestValueAt(view, tail)
  const isAwaitingRead = lastRead === undefined || lastRead.calledMs < (newest?.calledMs ?? 0)
  if (isAwaitingRead && writes.length > 1 && newest?.state === 'ok')
    return `${writtenValue(newest)} has reached every server, so no read can get an older value. ${holdAWrite}`
  if (lastRead === undefined || lastRead.state === 'open') return null
  if (!isUncommitted)
    return `${describeCorrectRead(lastRead, writes)} No write is on its way to the tail. ${holdAWrite}`
  const value = writtenValue(newest)
  const advice =
    returnedValue(lastRead) === value
      ? `Now read at a server that does not have ${value} yet.`
      : `The reader must first get ${value}, at a server that has it.`
  return `${describeCorrectRead(lastRead, writes)} ${advice}`
}

export function adviseOnRemovedServer(view: SimulatedClusterView): string | null {
  const { writes, lastRead } = operationsOnX(view)
  if (lastRead === undefined || lastRead.state === 'open') return null
  const server = lastRead.chosenServer
  const read = describeCorrectRead(lastRead, writes)
  if (lastRead.state !== 'ok')
    return `${read} Read at a server that is up, and does not know that it was removed.`
  if (server === undefined || members(view).includes(server))
    return `${read} A member of the chain has every write that is done. Cut one off, and read there once it is removed.`
  return `${read} Finish a write without ${server}, and then read there again.`
}

export function adviseOnReplacement(view: SimulatedClusterView): string | null {
  const { lastRead } = operationsOnX(view)
  const added = view.servers.map(({ name }) => name).filter(isAddedServer)
  const hasFinishedRead = lastRead !== undefined && lastRead.state !== 'open'
  const hasLostMember = members(view).length < ORIGINAL_SERVERS.length
  if (added.length === 0)
    return hasFinishedRead || hasLostMember ? 'There is no fourth server. Add one.' : null
  const joined = added.find((name) => members(view).includes(name))
  if (joined !== undefined) return `${joined} is in the chain, but it has answered no read. Read there.`
  return hasLostMember
    ? 'No new server has joined the chain yet, so none can answer a read.'
    : `${added[0]} is only a spare, and answers no reads. It joins when the chain has lost a member.`
}

/** Says what a read has returned, and why that breaks no promise. */
function describeCorrectRead(read: ClientOperationView, writes: readonly ClientOperationView[]): string {
  const place = read.chosenServer === undefined ? '' : ` at ${read.chosenServer}`
  if (read.state !== 'ok') return `The read${place} got no value, and only a value can be wrong.`
  const value = returnedValue(read)
  if (!read.checked) return `The read${place} was not a strong read, so it may get an old value.`
  const newest = writes.findLast(({ calledMs }) => calledMs <= read.calledMs)
  return newest !== undefined && writtenValue(newest) === value
    ? `The read${place} got ${value}, which was the newest value.`
    : `The read${place} got ${value}. That is correct: when it began, no newer value was done or had been read.`
}

function operationsOnX({ clients }: SimulatedClusterView) {
  const all = clients
    .flatMap(({ operations }) => operations.filter(({ key }) => key === 'x'))
    .sort((a, b) => a.calledMs - b.calledMs)
  return {
    writes: all.filter(({ text }) => text.startsWith('put ')),
    lastRead: all.findLast(({ text }) => text.startsWith('get ')),
  }
}

const members = ({ configs }: SimulatedClusterView): string[] =>
  configs[0]?.members.map(({ server }) => server) ?? []

const newestValueAt = ({ servers }: SimulatedClusterView, server: string | undefined) =>
  servers.find(({ name }) => name === server)?.replicas[0]?.keys.find(({ key }) => key === 'x')?.versions[0]
    ?.value

/** The text of a write is `put x=B`, and the answer of a read is `B (version 7)`. */
const writtenValue = ({ text }: ClientOperationView): string => text.slice('put x='.length)
const returnedValue = ({ answer }: ClientOperationView): string => answer?.replace(/ \(version.*/, '') ?? ''
