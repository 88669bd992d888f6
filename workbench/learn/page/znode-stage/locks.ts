/**
 * Four clients compete for one lock. Either all of them watch the lock, or each watches the client before it
 * (ZooKeeper §2.4).
 */
import type { SlideshowFrame } from '../stage/frame.ts'
import {
  ScriptedEnsemble,
  type ScriptedEnsembleReply,
  ZOOKEEPER_REQUEST_BUILDERS,
} from './scripted-ensemble.ts'

const CLIENTS = ['Ann', 'Bob', 'Cy', 'Dan'] as const
const CITES = 'ZooKeeper §2.4'

function open(): ScriptedEnsemble {
  return new ScriptedEnsemble({ members: ['Z1'], clients: CLIENTS })
}

/** Sends a request, lets the leader apply it, and returns the reply. */
function told(
  stage: ScriptedEnsemble,
  client: string,
  request: Parameters<ScriptedEnsemble['ask']>[1],
): ScriptedEnsembleReply | undefined {
  stage.ask(client, request)
  stage.apply('Z1')
  return stage.takeReplies(client).at(-1)
}

interface LockPlay {
  readonly frames: readonly SlideshowFrame[]
  /** The total number of watch events that were delivered before the last client got the lock. */
  readonly wakeUps: number
}

/** The lock is the znode /lock. The client that created it has the lock; all others watch it. */
export function lockWithHerdEffectScene(): LockPlay {
  const stage = open()
  let waiting: string[] = [...CLIENTS]
  let holder = ''
  const compete = () => {
    for (const client of waiting) {
      const hasLock =
        told(stage, client, ZOOKEEPER_REQUEST_BUILDERS.create('/lock', '', 'ephemeral'))?.isError === false
      if (hasLock) holder = client
      stage.note(client, [hasLock ? 'has the lock' : 'has no lock'])
    }
    waiting = waiting.filter((client) => client !== holder)
  }
  const watch = () => {
    for (const client of waiting) {
      told(stage, client, ZOOKEEPER_REQUEST_BUILDERS.exists('/lock', true))
      stage.note(client, ['watches /lock'])
    }
  }
  const release = () => {
    told(stage, holder, ZOOKEEPER_REQUEST_BUILDERS.remove('/lock'))
    stage.note(holder, ['done'])
    for (const client of waiting) if (stage.takeEvents(client).length > 0) stage.note(client, ['wakes up'])
  }
  compete()
  stage.draw('All four clients try to create /lock, and only Ann succeeds, so she has the lock.', {
    cites: CITES,
  })
  watch()
  stage.draw('The other three set a watch on /lock, and wait.')
  release()
  stage.draw('Ann deletes /lock, and all three wake up.', { tone: 'bad' })
  compete()
  stage.draw('Bob gets the lock, so Cy and Dan woke up for nothing.')
  watch()
  release()
  stage.draw('Cy and Dan watch again, and both wake up again when Bob deletes /lock.', { tone: 'bad' })
  compete()
  watch()
  stage.draw('Cy gets the lock, and Dan has to watch for a third time.')
  release()
  compete()
  stage.draw('Cy deletes /lock, and Dan gets the lock at last.')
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
export function lockWithoutHerdEffectScene(): LockPlay {
  const stage = open()
  told(stage, 'Ann', ZOOKEEPER_REQUEST_BUILDERS.create('/lock'))
  stage.forgetArrows()
  const paths = new Map<string, string>()
  for (const client of CLIENTS) {
    const reply = told(
      stage,
      client,
      ZOOKEEPER_REQUEST_BUILDERS.create('/lock/n-', '', 'ephemeral-sequential'),
    )
    if (reply?.response?.type === 'create') paths.set(client, reply.response.path)
  }
  stage.draw('Each client creates an ephemeral znode with a sequence number.', { cites: CITES })
  for (const [i, client] of CLIENTS.entries()) {
    const before = paths.get(CLIENTS[i - 1] ?? '')
    if (before !== undefined) told(stage, client, ZOOKEEPER_REQUEST_BUILDERS.exists(before, true))
    stage.note(client, [before === undefined ? 'has the lock' : `waits for ${CLIENTS[i - 1]}`])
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
    told(stage, client, ZOOKEEPER_REQUEST_BUILDERS.remove(paths.get(client) ?? ''))
    const woken = CLIENTS.filter((each) => stage.takeEvents(each).length > 0)
    stage.note(client, ['done'])
    stage.note(next, ['has the lock'])
    stage.draw(
      `${client} releases the lock, and only ${woken.join(', ')} wakes up, who has the lowest number now.`,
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

/** The holder of a lock dies between two writes that belong together. */
export function crashedLockHolderScene(): readonly SlideshowFrame[] {
  const { create, exists, get, set } = ZOOKEEPER_REQUEST_BUILDERS
  const stage = new ScriptedEnsemble({ members: ['Z1'], clients: ['Ann', 'Bob'] })
  for (const path of ['/a', '/b']) told(stage, 'Ann', create(path, 'old'))
  stage.forgetArrows()
  told(stage, 'Ann', create('/lock', '', 'ephemeral'))
  told(stage, 'Bob', exists('/lock', true))
  stage.note('Ann', ['has the lock'])
  stage.note('Bob', ['waits'])
  stage.draw('/a and /b belong together. Ann takes the lock to change both, and Bob waits for it.')
  told(stage, 'Ann', set('/a', 'new'))
  stage.draw('Ann changes /a.')
  stage.crash('Ann')
  stage.draw('Ann dies before she has changed /b. Her session still has the lock.', { tone: 'bad' })
  stage.expire('Ann')
  stage.apply('Z1')
  stage.note('Ann', [])
  stage.draw('Her session times out. Its ephemeral znode is deleted, and Bob is told.', { cites: CITES })
  told(stage, 'Bob', create('/lock', '', 'ephemeral'))
  const [a, b] = ['/a', '/b'].map((path) => told(stage, 'Bob', get(path))?.text)
  stage.note('Bob', ['has the lock', `a = ${a}`, `b = ${b}`])
  stage.draw(
    `Bob has the lock, and finds a = ${a} and b = ${b}. The lock has not undone Ann’s half-done work. Bob must detect it and repair it.`,
    { tone: 'bad' },
  )
  return stage.frames
}
