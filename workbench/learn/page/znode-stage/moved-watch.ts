/**
 * A client with a watch moves to another coordinator, and the znode changes meanwhile. Only the coordinator
 * to which a client is connected knows its watches (ZooKeeper §4.4).
 */
import type { SlideshowFrame } from '../stage/frame.ts'
import { ScriptedEnsemble, ZOOKEEPER_REQUEST_BUILDERS } from './scripted-ensemble.ts'

export function watchAfterReconnectScene(): readonly SlideshowFrame[] {
  const stage = new ScriptedEnsemble({ members: ['Z1', 'Z2'], clients: ['Ann', 'Bob'] })
  const applyAll = () => {
    stage.apply('Z1')
    stage.apply('Z2')
  }
  stage.ask('Ann', ZOOKEEPER_REQUEST_BUILDERS.create('/x', 'A'))
  applyAll()
  stage.forgetArrows()
  stage.ask('Bob', ZOOKEEPER_REQUEST_BUILDERS.get('/x', true))
  stage.draw('Bob reads /x at Z2 and sets a watch, which only Z2 knows.', { cites: 'ZooKeeper §4.4' })
  stage.disconnect('Bob')
  stage.draw('His connection breaks, and Z2 forgets the watch.')
  stage.ask('Ann', ZOOKEEPER_REQUEST_BUILDERS.set('/x', 'B'))
  applyAll()
  stage.draw('Ann changes /x, and nobody tells Bob.', { tone: 'bad' })
  stage.move('Bob', 'Z1')
  applyAll()
  stage.draw('Bob continues his session at Z1, which knows nothing of his watch.')
  stage.watchAgain('Bob', '/x')
  stage.draw(
    'His client sends the watch with the last zxid that he saw. /x is newer, so the event comes at once.',
    {
      tone: 'good',
    },
  )
  stage.ask('Bob', ZOOKEEPER_REQUEST_BUILDERS.get('/x', true))
  stage.draw('A watch fires only once, so Bob sets a new one when he reads the new value.')
  return stage.frames
}
