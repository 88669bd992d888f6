/**
 * Shows that ZooKeeper's reads can be stale. A coordinator answers reads without asking the other
 * coordinators, from the log entries that it has applied so far (ZooKeeper §4.4).
 */
import type { SlideshowFrame } from '../slideshow/frame.ts'
import { ScriptedEnsemble, ZK_REQUESTS } from './scripted-ensemble.ts'

const takeLastReplyText = (ensemble: ScriptedEnsemble, client: string) => {
  const reply = ensemble.takeReplies(client).at(-1)
  return reply === undefined ? 'nothing' : reply.text
}

/**
 * Ann writes at the leader. Bob reads at a follower that lags, until `sync` brings it up to date. Ann never
 * reads a state older than one that she has seen.
 */
export function staleReadsSlideshow(): readonly SlideshowFrame[] {
  const ensemble = new ScriptedEnsemble({ members: ['Z1', 'Z2'], clients: ['Ann', 'Bob'] })
  ensemble.send('Ann', ZK_REQUESTS.create('/x', 'A'))
  ensemble.apply('Z1')
  ensemble.apply('Z2')
  ensemble.forgetArrows()
  ensemble.draw('Ann is connected to the leader Z1, Bob to the follower Z2. /x is A at both.')

  ensemble.send('Ann', ZK_REQUESTS.set('/x', 'B'))
  ensemble.apply('Z1')
  ensemble.takeReplies('Ann')
  ensemble.draw(
    'Ann sets /x to B. The change is committed, and she has her answer. Z2 has not applied it yet.',
  )

  ensemble.send('Bob', ZK_REQUESTS.get('/x'))
  ensemble.draw(
    `Bob reads at Z2: ${takeLastReplyText(ensemble, 'Bob')}. This value is old. ZooKeeper allows it, and only Z2 had to work for this read.`,
    { tone: 'bad', cites: 'ZooKeeper §4.4' },
  )

  ensemble.move('Ann', 'Z2')
  ensemble.draw(
    'Ann moves to Z2. She has seen a higher zxid than Z2 has. So Z2 serves her only when it has applied that change, and she never sees A again.',
    { tone: 'good', cites: 'ZooKeeper §4.4' },
  )

  ensemble.send('Bob', ZK_REQUESTS.sync('/x'))
  ensemble.takeReplies('Bob')
  ensemble.draw(
    'Bob sends a sync. Z2 answers when it has applied everything that was committed at the time of his request.',
    { cites: 'ZooKeeper §4.4' },
  )

  ensemble.send('Bob', ZK_REQUESTS.get('/x'))
  ensemble.draw(`Bob reads again: ${takeLastReplyText(ensemble, 'Bob')}.`, { tone: 'good' })
  return ensemble.frames
}
