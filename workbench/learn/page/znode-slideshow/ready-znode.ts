/**
 * ZooKeeper's example of a ready znode (ZooKeeper §2.3). An application keeps its settings in /a and /b,
 * which must be read together. A third znode, /ready, exists only while both are complete.
 */
import type { SlideshowFrame } from '../slideshow/frame.ts'
import { ScriptedEnsemble, ZK_REQUESTS } from './scripted-ensemble.ts'

const CITES = 'ZooKeeper §2.3'

/**
 * Connects the writer to the leader Z1, and the reader to the follower Z2. Creates the three znodes, and
 * draws the first frame.
 */
function createEnsemble(): ScriptedEnsemble {
  const ensemble = new ScriptedEnsemble({ members: ['Z1', 'Z2'], clients: ['writer', 'reader'] })
  for (const request of [
    ZK_REQUESTS.create('/a', 'old'),
    ZK_REQUESTS.create('/b', 'old'),
    ZK_REQUESTS.create('/ready'),
  ])
    ensemble.send('writer', request)
  ensemble.apply('Z1')
  ensemble.apply('Z2')
  ensemble.takeReplies('writer')
  ensemble.forgetArrows()
  ensemble.draw('/a and /b belong together. While /ready exists, both are complete.')
  return ensemble
}

/**
 * The writer deletes /ready, changes /a and /b, and creates /ready again. It sends all four requests without
 * waiting for replies, because ZooKeeper executes a client's requests in order.
 */
function rewrite(ensemble: ScriptedEnsemble): void {
  for (const request of [
    ZK_REQUESTS.remove('/ready'),
    ZK_REQUESTS.set('/a', 'new'),
    ZK_REQUESTS.set('/b', 'new'),
    ZK_REQUESTS.create('/ready'),
  ])
    ensemble.send('writer', request)
  ensemble.apply('Z1')
}

const takeReaderReply = (ensemble: ScriptedEnsemble): string =>
  ensemble.takeReplies('reader').at(-1)?.text ?? 'nothing'

/**
 * The reader reads /a. Then the writer changes both /a and /b, before the reader gets to /b. Each of
 * the two steps gets a frame.
 * @returns the old value of /a that was read.
 */
function readAThenRewrite(ensemble: ScriptedEnsemble): string {
  ensemble.send('reader', ZK_REQUESTS.get('/a'))
  const a = takeReaderReply(ensemble)
  ensemble.note('reader', [`a = ${a}`])
  ensemble.draw('It reads /a.')

  rewrite(ensemble)
  ensemble.draw(
    'The writer deletes /ready, changes /a and /b, and creates /ready again. Z2 does not know this yet.',
  )
  return a
}

/** The reader looks for /ready first, but sets no watch. */
export function readyZnodeUnwatchedSlideshow(): readonly SlideshowFrame[] {
  const ensemble = createEnsemble()
  ensemble.send('reader', ZK_REQUESTS.exists('/ready'))
  takeReaderReply(ensemble)
  ensemble.draw('The reader finds /ready. It sets no watch.', { cites: CITES })

  const a = readAThenRewrite(ensemble)
  ensemble.apply('Z2')
  ensemble.draw('Z2 applies all these changes.')

  ensemble.send('reader', ZK_REQUESTS.get('/b'))
  const b = takeReaderReply(ensemble)
  ensemble.note('reader', [`a = ${a}`, `b = ${b}`])
  ensemble.draw(`It reads /b. It has a = ${a} and b = ${b}, which never belonged together.`, { tone: 'bad' })
  return ensemble.frames
}

/**
 * First interleaving: /ready is deleted between the reader's steps. The reader receives the watch event
 * before it can see any new data.
 */
export function readyZnodeWatchedSlideshow(): readonly SlideshowFrame[] {
  const ensemble = createEnsemble()
  ensemble.send('reader', ZK_REQUESTS.exists('/ready', { watch: true }))
  takeReaderReply(ensemble)
  ensemble.draw('The reader finds /ready, and sets a watch on it with the same request.', { cites: CITES })

  readAThenRewrite(ensemble)
  ensemble.apply('Z2', 1)
  const [event] = ensemble.takeEvents('reader')
  ensemble.note('reader', ['starts again'])
  ensemble.draw(
    `Z2 applies the deletion, and tells the reader at once: ${event ?? 'nothing'}. The reader forgets what it has read.`,
    { tone: 'good', cites: CITES },
  )

  ensemble.apply('Z2')
  return readAgain(ensemble)
}

/**
 * Second interleaving: the reader starts while /ready is deleted. Once it sees the new /ready, it
 * also sees everything that was written before /ready.
 */
export function readyZnodeRecreatedSlideshow(): readonly SlideshowFrame[] {
  const ensemble = createEnsemble()
  rewrite(ensemble)
  ensemble.apply('Z2', 1)
  ensemble.draw(
    'The writer deletes /ready, changes /a and /b, and creates /ready again. Z2 has only the deletion so far.',
  )

  ensemble.send('reader', ZK_REQUESTS.exists('/ready', { watch: true }))
  const existsReply = takeReaderReply(ensemble)
  ensemble.note('reader', ['waits'])
  ensemble.draw(
    `The reader looks for /ready (${existsReply}), sets a watch, and waits. It does not read /a or /b.`,
    { cites: CITES },
  )

  ensemble.apply('Z2', 2)
  ensemble.draw('Z2 applies the two changes. The reader gets no event, because it only watches /ready.')

  ensemble.apply('Z2')
  const [event] = ensemble.takeEvents('reader')
  ensemble.draw(`Z2 applies the last change, and tells the reader: ${event ?? 'nothing'}.`)
  return readAgain(ensemble)
}

/** Ends a slideshow: the reader finds /ready, and reads the new /a and /b. Returns all frames. */
function readAgain(ensemble: ScriptedEnsemble): readonly SlideshowFrame[] {
  ensemble.send('reader', ZK_REQUESTS.exists('/ready', { watch: true }))
  takeReaderReply(ensemble)
  ensemble.draw('The reader looks for /ready and finds it.')

  ensemble.send('reader', ZK_REQUESTS.get('/a'))
  const a = takeReaderReply(ensemble)
  ensemble.send('reader', ZK_REQUESTS.get('/b'))
  const b = takeReaderReply(ensemble)
  ensemble.note('reader', [`a = ${a}`, `b = ${b}`])
  ensemble.draw(`It reads a = ${a} and b = ${b}. No event has arrived, so the two belong together.`, {
    tone: 'good',
  })
  return ensemble.frames
}
