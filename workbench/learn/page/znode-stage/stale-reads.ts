/**
 * Shows that ZooKeeper's reads can be stale. A coordinator answers reads without asking the other
 * coordinators, from the log entries that it has applied so far (ZooKeeper §4.4).
 */
import type { SlideshowFrame } from '../stage/frame.ts'
import { ScriptedEnsemble, ZOOKEEPER_REQUEST_BUILDERS } from './scripted-ensemble.ts'

const last = (stage: ScriptedEnsemble, client: string) => {
  const reply = stage.takeReplies(client).at(-1)
  return reply === undefined ? 'nothing' : reply.text
}

/**
 * Ann writes at the leader. Bob reads at a follower that lags, until `sync` brings it up to date. Ann never
 * reads a state older than one that she has seen.
 */
export function staleReadsScene(): readonly SlideshowFrame[] {
  const stage = new ScriptedEnsemble({ members: ['Z1', 'Z2'], clients: ['Ann', 'Bob'] })
  stage.ask('Ann', ZOOKEEPER_REQUEST_BUILDERS.create('/x', 'A'))
  stage.apply('Z1')
  stage.apply('Z2')
  stage.forgetArrows()
  stage.draw('Ann is connected to the leader Z1, Bob to the follower Z2. /x is A at both.')
  stage.ask('Ann', ZOOKEEPER_REQUEST_BUILDERS.set('/x', 'B'))
  stage.apply('Z1')
  stage.takeReplies('Ann')
  stage.draw('Ann sets /x to B. The change is committed, and she has her answer. Z2 has not applied it yet.')
  stage.ask('Bob', ZOOKEEPER_REQUEST_BUILDERS.get('/x'))
  stage.draw(
    `Bob reads at Z2: ${last(stage, 'Bob')}. This value is old. ZooKeeper allows it, and only Z2 had to work for this read.`,
    {
      tone: 'bad',
      cites: 'ZooKeeper §4.4',
    },
  )
  stage.move('Ann', 'Z2')
  stage.draw(
    'Ann moves to Z2. She has seen a higher zxid than Z2 has. So Z2 serves her only when it has applied that change, and she never sees A again.',
    { tone: 'good', cites: 'ZooKeeper §4.4' },
  )
  stage.ask('Bob', ZOOKEEPER_REQUEST_BUILDERS.sync('/x'))
  stage.takeReplies('Bob')
  stage.draw(
    'Bob sends a sync. Z2 answers when it has applied everything that was committed at the time of his request.',
    {
      cites: 'ZooKeeper §4.4',
    },
  )
  stage.ask('Bob', ZOOKEEPER_REQUEST_BUILDERS.get('/x'))
  stage.draw(`Bob reads again: ${last(stage, 'Bob')}.`, { tone: 'good' })
  return stage.frames
}
