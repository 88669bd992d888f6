/**
 * Four clients compete for one lock. Either all of them watch the lock, or each watches the client before it
 * (ZooKeeper §2.4).
 */
import type { StageFrame } from '../stage/frame.ts'
import { REQUESTS as ask, type Reply, ZnodeStage } from './znode-stage.ts'

const CLIENTS = ['c1', 'c2', 'c3', 'c4'] as const
const CITES = 'ZooKeeper §2.4'

function open(): ZnodeStage {
  return new ZnodeStage({ members: ['Z1'], clients: CLIENTS })
}

/** Sends a request, lets the leader apply it, and returns the reply. */
function told(
  stage: ZnodeStage,
  client: string,
  request: Parameters<ZnodeStage['ask']>[1],
): Reply | undefined {
  stage.ask(client, request)
  stage.apply('Z1')
  return stage.takeReplies(client).at(-1)
}

interface LockPlay {
  readonly frames: readonly StageFrame[]
  /** The total number of watch events that were delivered before the last client got the lock. */
  readonly wakeUps: number
}

/** The lock is the znode /lock. The client that created it has the lock; all others watch it. */
export function lockWithHerd(): LockPlay {
  const stage = open()
  let waiting: string[] = [...CLIENTS]
  let holder: string | null = null
  for (let round = 0; waiting.length > 0; round++) {
    if (holder !== null) told(stage, holder, ask.remove('/lock'))
    if (holder !== null) stage.note(holder, ['done'])
    const woken = waiting.filter((client) => stage.takeEvents(client).length > 0)
    if (holder !== null)
      stage.draw(
        `${holder} deletes /lock, and ${woken.length === 1 ? 'one client wakes up' : `${woken.length} clients wake up`}: ${woken.join(', ')}.`,
        {
          tone: woken.length > 1 ? 'bad' : 'plain',
        },
      )
    holder = null
    for (const client of waiting) {
      const mine = told(stage, client, ask.create('/lock', '', 'ephemeral'))?.isError === false
      if (mine) holder = client
      stage.note(client, [mine ? 'has the lock' : 'has no lock'])
    }
    waiting = waiting.filter((client) => client !== holder)
    stage.draw(
      waiting.length === 0
        ? `${holder} creates /lock, and has the lock.`
        : `All waiting clients try to create /lock. ${holder} has the lock.`,
      { cites: round === 0 ? CITES : null },
    )
    if (waiting.length === 0) break
    for (const client of waiting) {
      told(stage, client, ask.exists('/lock', true))
      stage.note(client, ['watches /lock'])
    }
    stage.draw(`Everybody else sets a watch on /lock: ${waiting.join(', ')}.`)
  }
  stage.draw(
    `${CLIENTS.length - 1} clients had to wait: ${stage.wakeUps} wake-ups, and ${CLIENTS.length - 1} of them led to the lock.`,
    { tone: 'bad' },
  )
  return { frames: stage.frames, wakeUps: stage.wakeUps }
}

/**
 * Every client creates a sequential znode. The client with the lowest number has the lock. Each other client
 * watches the znode with the next lower number.
 */
export function lockWithoutHerd(): LockPlay {
  const stage = open()
  told(stage, 'c1', ask.create('/lock'))
  stage.forgetArrows()
  const paths = new Map<string, string>()
  for (const client of CLIENTS) {
    const reply = told(stage, client, ask.create('/lock/n-', '', 'ephemeral-sequential'))
    if (reply?.response?.type === 'create') paths.set(client, reply.response.path)
  }
  stage.draw('Each client creates an ephemeral znode with a sequence number.', { cites: CITES })
  for (const [i, client] of CLIENTS.entries()) {
    const before = paths.get(CLIENTS[i - 1] ?? '')
    if (before !== undefined) told(stage, client, ask.exists(before, true))
    stage.note(client, [before === undefined ? 'has the lock' : `watches ${before}`])
  }
  stage.draw(
    'The client with the lowest number has the lock. Each other client watches the znode before its own.',
    {
      cites: CITES,
    },
  )
  for (const [i, client] of CLIENTS.entries()) {
    const next = CLIENTS[i + 1]
    if (next === undefined) break
    told(stage, client, ask.remove(paths.get(client) ?? ''))
    const woken = CLIENTS.filter((each) => stage.takeEvents(each).length > 0)
    stage.note(client, ['done'])
    stage.note(next, ['has the lock'])
    stage.draw(
      `${client} deletes its znode, and ${woken.join(', ')} wakes up. It has the lowest number now.`,
      {
        tone: 'good',
      },
    )
  }
  stage.draw(
    `${CLIENTS.length - 1} clients had to wait: ${stage.wakeUps} wake-ups, and the clients got the lock in order.`,
    { tone: 'good' },
  )
  return { frames: stage.frames, wakeUps: stage.wakeUps }
}
