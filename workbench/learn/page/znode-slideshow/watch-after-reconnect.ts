/**
 * A client with a watch moves to another coordinator, and the znode changes meanwhile. Only the coordinator
 * to which a client is connected knows its watches (ZooKeeper §4.4).
 */
import type { SlideshowFrame } from '../slideshow/frame.ts'
import { ScriptedEnsemble, ZK_REQUESTS } from './scripted-ensemble.ts'

export function watchAfterReconnectSlideshow(): readonly SlideshowFrame[] {
  const ensemble = new ScriptedEnsemble({ members: ['Z1', 'Z2'], clients: ['Ann', 'Bob'] })
  const applyAtBothCoordinators = () => {
    ensemble.apply('Z1')
    ensemble.apply('Z2')
  }
  ensemble.send('Ann', ZK_REQUESTS.create('/x', 'A'))
  applyAtBothCoordinators()
  ensemble.forgetArrows()
  ensemble.send('Bob', ZK_REQUESTS.get('/x', { watch: true }))
  ensemble.draw('Bob reads /x at Z2 and sets a watch, which only Z2 knows.', { cites: 'ZooKeeper §4.4' })

  ensemble.disconnect('Bob')
  ensemble.draw('His connection breaks, and Z2 forgets the watch.')

  ensemble.send('Ann', ZK_REQUESTS.set('/x', 'B'))
  applyAtBothCoordinators()
  ensemble.draw('Ann changes /x, and nobody tells Bob.', { tone: 'bad' })

  ensemble.move('Bob', 'Z1')
  applyAtBothCoordinators()
  ensemble.draw('Bob continues his session at Z1, which knows nothing of his watch.')

  ensemble.watchAgain('Bob', '/x')
  ensemble.draw(
    'His client resends the watch with the last zxid that it saw. /x has changed since, so the watch fires.',
    { tone: 'good' },
  )

  ensemble.send('Bob', ZK_REQUESTS.get('/x', { watch: true }))
  ensemble.draw('A watch fires only once, so Bob sets a new one when he reads the new value.')
  return ensemble.frames
}
