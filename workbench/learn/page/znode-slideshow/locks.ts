/**
 * Four clients compete for one lock. Either all of them watch the lock, or each watches the znode of the
 * client before it (ZooKeeper §2.4).
 */
import type { SlideshowFrame } from '../slideshow/frame.ts'
import { ScriptedEnsemble, ZK_REQUESTS } from './scripted-ensemble.ts'

const CLIENTS = ['Ann', 'Bob', 'Cy', 'Dan'] as const
const CITES = 'ZooKeeper §2.4'

function createEnsemble(): ScriptedEnsemble {
  return new ScriptedEnsemble({ members: ['Z1'], clients: CLIENTS })
}

interface LockSlideshow {
  readonly frames: readonly SlideshowFrame[]
  /** The total number of watch events that were delivered before the last client got the lock. */
  readonly wakeUps: number
}

/** The lock is the znode /lock. The client that created it has the lock; all others watch it. */
export function lockWithHerdEffectSlideshow(): LockSlideshow {
  const ensemble = createEnsemble()
  let waiting: string[] = [...CLIENTS]
  let holder = ''
  const compete = () => {
    for (const client of waiting) {
      const hasLock =
        ensemble.sendAndApply(client, ZK_REQUESTS.create('/lock', '', 'ephemeral'))?.isError === false
      if (hasLock) holder = client
      ensemble.note(client, [hasLock ? 'has the lock' : 'has no lock'])
    }
    waiting = waiting.filter((client) => client !== holder)
  }
  const watch = () => {
    for (const client of waiting) {
      ensemble.sendAndApply(client, ZK_REQUESTS.exists('/lock', { watch: true }))
      ensemble.note(client, ['watches /lock'])
    }
  }
  const release = () => {
    ensemble.sendAndApply(holder, ZK_REQUESTS.remove('/lock'))
    ensemble.note(holder, ['done'])
    for (const client of waiting)
      if (ensemble.takeEvents(client).length > 0) ensemble.note(client, ['wakes up'])
  }
  compete()
  ensemble.draw('All four clients try to create /lock, and only Ann succeeds, so she has the lock.', {
    cites: CITES,
  })

  watch()
  ensemble.draw('The other three set a watch on /lock, and wait.')

  release()
  ensemble.draw('Ann deletes /lock, and all three wake up.', { tone: 'bad' })

  compete()
  ensemble.draw('Bob gets the lock, so Cy and Dan woke up for nothing.')

  watch()
  release()
  ensemble.draw('Cy and Dan watch again, and both wake up again when Bob deletes /lock.', { tone: 'bad' })

  compete()
  watch()
  ensemble.draw('Cy gets the lock, and Dan has to watch for a third time.')

  release()
  compete()
  ensemble.draw('Cy deletes /lock, and Dan gets the lock at last.')

  ensemble.draw(
    `${CLIENTS.length - 1} clients had to wait: ${ensemble.wakeUps} wake-ups, and ${CLIENTS.length - 1} of them led to the lock.`,
    { tone: 'bad' },
  )
  return { frames: ensemble.frames, wakeUps: ensemble.wakeUps }
}

/**
 * Every client creates a sequential znode. The client with the lowest number has the lock. Each other client
 * watches the znode with the next lower number.
 */
export function lockWithoutHerdEffectSlideshow(): LockSlideshow {
  const ensemble = createEnsemble()
  ensemble.sendAndApply('Ann', ZK_REQUESTS.create('/lock'))
  ensemble.forgetArrows()
  const paths = new Map<string, string>()
  for (const client of CLIENTS) {
    const reply = ensemble.sendAndApply(client, ZK_REQUESTS.create('/lock/n-', '', 'ephemeralSequential'))
    if (reply?.response?.type === 'create') paths.set(client, reply.response.path)
  }
  ensemble.draw('Each client creates an ephemeral znode with a sequence number.', { cites: CITES })

  for (const [i, client] of CLIENTS.entries()) {
    const previousPath = paths.get(CLIENTS[i - 1] ?? '')
    if (previousPath !== undefined)
      ensemble.sendAndApply(client, ZK_REQUESTS.exists(previousPath, { watch: true }))
    ensemble.note(client, [previousPath === undefined ? 'has the lock' : `waits for ${CLIENTS[i - 1]}`])
  }
  ensemble.draw(
    'The client with the lowest number has the lock. Each other client watches the znode before its own.',
    { cites: CITES },
  )

  for (const [i, client] of CLIENTS.entries()) {
    const next = CLIENTS[i + 1]
    if (next === undefined) break
    ensemble.sendAndApply(client, ZK_REQUESTS.remove(paths.get(client) ?? ''))
    const woken = CLIENTS.filter((each) => ensemble.takeEvents(each).length > 0)
    ensemble.note(client, ['done'])
    ensemble.note(next, ['has the lock'])
    ensemble.draw(
      `${client} releases the lock, and only ${woken.join(', ')} wakes up, who has the lowest number now.`,
      { tone: 'good' },
    )
  }
  ensemble.draw(
    `${CLIENTS.length - 1} clients had to wait: ${ensemble.wakeUps} wake-ups, and the clients got the lock in order.`,
    { tone: 'good' },
  )
  return { frames: ensemble.frames, wakeUps: ensemble.wakeUps }
}

/** The holder of a lock dies between two writes that belong together. */
export function crashedLockHolderSlideshow(): readonly SlideshowFrame[] {
  const { create, exists, get, set } = ZK_REQUESTS
  const ensemble = new ScriptedEnsemble({ members: ['Z1'], clients: ['Ann', 'Bob'] })
  for (const path of ['/a', '/b']) ensemble.sendAndApply('Ann', create(path, 'old'))
  ensemble.forgetArrows()
  ensemble.sendAndApply('Ann', create('/lock', '', 'ephemeral'))
  ensemble.sendAndApply('Bob', exists('/lock', { watch: true }))
  ensemble.note('Ann', ['has the lock'])
  ensemble.note('Bob', ['waits'])
  ensemble.draw('/a and /b belong together. Ann takes the lock to change both, and Bob waits for it.')

  ensemble.sendAndApply('Ann', set('/a', 'new'))
  ensemble.draw('Ann changes /a.')

  ensemble.crash('Ann')
  ensemble.draw('Ann dies before she has changed /b. Her session still has the lock.', { tone: 'bad' })

  ensemble.expire('Ann')
  ensemble.apply('Z1')
  ensemble.note('Ann', [])
  ensemble.draw('Her session times out. Its ephemeral znode is deleted, and Bob is told.', { cites: CITES })

  ensemble.sendAndApply('Bob', create('/lock', '', 'ephemeral'))
  const [a, b] = ['/a', '/b'].map((path) => ensemble.sendAndApply('Bob', get(path))?.text)
  ensemble.note('Bob', ['has the lock', `a = ${a}`, `b = ${b}`])
  ensemble.draw(
    `Bob has the lock, and finds a = ${a} and b = ${b}. The lock has not undone Ann’s half-done work. Bob must detect it and repair it.`,
    { tone: 'bad' },
  )
  return ensemble.frames
}
