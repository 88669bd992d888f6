/** Two uses of ZooKeeper in applications: test-and-set, and a master with its workers. */
import type { SlideshowFrame } from '../slideshow/frame.ts'
import { ScriptedEnsemble, ZK_REQUESTS } from './scripted-ensemble.ts'

const { children, create, exists, get, set } = ZK_REQUESTS

/** A primary and its backup have lost contact. The one that creates /active goes on. */
export function testAndSetSlideshow(): readonly SlideshowFrame[] {
  const ensemble = new ScriptedEnsemble({ members: ['Z1', 'Z2'], clients: ['primary', 'backup'] })
  const testAndSet = (client: string) => {
    const hasWon = ensemble.sendAndApply(client, create('/active'))?.isError === false
    ensemble.note(client, [hasWon ? 'goes on' : 'stops'])
  }
  ensemble.draw(
    'A primary and its backup have lost contact, and each believes that the other is dead. If both go on, there is a split brain. ZooKeeper can be their third party.',
  )

  for (const client of ['primary', 'backup']) ensemble.sendAndApply(client, exists('/active'))
  ensemble.draw(
    'The one that creates /active may go on. Both see that it is absent, so a read followed by a write would let both through.',
    { tone: 'bad' },
  )

  testAndSet('primary')
  ensemble.draw(
    'create tests and sets in one step, because it fails if the znode exists. The primary is first, and goes on.',
    { cites: 'ZooKeeper §2.2' },
  )

  ensemble.send('backup', exists('/active'))
  ensemble.draw(
    'Z2 has not applied that change yet, so a read still tells the backup that /active is absent.',
  )

  testAndSet('backup')
  ensemble.apply('Z1')
  ensemble.draw(
    'But all writes have one order, so its create fails, and it stops. Unlike a single test-and-set server, an ensemble keeps this decision when a minority of it dies.',
    { tone: 'good', cites: 'ZooKeeper §2.3' },
  )
  return ensemble.frames
}

/** Ann and Bob want to be the master, and Cy and Dan are workers. A worker dies, and then the master. */
export function masterAndWorkersSlideshow(): readonly SlideshowFrame[] {
  const ensemble = new ScriptedEnsemble({ members: ['Z1'], clients: ['Ann', 'Bob', 'Cy', 'Dan'] })
  const tryToBecomeMaster = (client: string) => {
    const hasWon = ensemble.sendAndApply(client, create('/master', client, 'ephemeral'))?.isError === false
    if (!hasWon) ensemble.sendAndApply(client, exists('/master', { watch: true }))
    ensemble.note(client, [hasWon ? 'master' : 'standby'])
  }
  /** Returns the name of a live worker, and watches for changes among the workers. */
  const findWorker = (master: string): string => {
    const response = ensemble.sendAndApply(master, children('/workers', { watch: true }))?.response
    const worker = response?.type === 'getChildren' ? response.children.toSorted()[0] : undefined
    if (worker === undefined) throw new Error(`${master} has found no worker`)
    return worker
  }
  const readTask = (worker: string) => {
    const assignee = ensemble.sendAndApply(worker, get('/task', { watch: true }))?.text
    ensemble.note(worker, [assignee === worker ? 'does the task' : 'idle worker'])
  }
  const crashAndExpire = (client: string) => {
    ensemble.crash(client)
    ensemble.expire(client)
    ensemble.apply('Z1')
    ensemble.note(client, [])
  }
  ensemble.sendAndApply('Ann', create('/workers'))
  ensemble.forgetArrows()

  for (const client of ['Ann', 'Bob']) tryToBecomeMaster(client)
  ensemble.draw(
    'An application needs one master. Ann and Bob both try to create the ephemeral /master. Ann wins, and Bob watches it.',
  )

  for (const worker of ['Cy', 'Dan']) {
    ensemble.sendAndApply(worker, create(`/workers/${worker}`, '', 'ephemeral'))
    ensemble.note(worker, ['idle worker'])
  }
  const firstWorker = findWorker('Ann')
  ensemble.draw(
    'Each worker announces itself with an ephemeral znode. Ann lists them, and watches that list.',
    { cites: 'ZooKeeper §2.4' },
  )

  ensemble.sendAndApply('Ann', create('/task', firstWorker))
  for (const worker of ['Cy', 'Dan']) readTask(worker)
  ensemble.draw(
    'Ann writes into /task that Cy shall do it. This znode is not ephemeral. Both workers read and watch it.',
  )

  crashAndExpire('Cy')
  ensemble.draw('Cy dies. When his session times out, his znode is deleted, and Ann is told.', {
    tone: 'bad',
  })

  ensemble.sendAndApply('Ann', set('/task', findWorker('Ann')))
  readTask('Dan')
  ensemble.draw(
    'Ann lists the workers again, and gives the task to Dan. Cy may have begun it, so it must be safe to repeat.',
  )

  crashAndExpire('Ann')
  ensemble.draw('Now the master dies. /master is deleted with her session, and Bob is told.', { tone: 'bad' })

  tryToBecomeMaster('Bob')
  findWorker('Bob')
  ensemble.sendAndApply('Bob', get('/task'))
  ensemble.draw(
    'Bob becomes the master, and reads who is alive and who has the task. The master’s state was in ZooKeeper, so the application needs no replication of its own.',
    { tone: 'good' },
  )
  return ensemble.frames
}
