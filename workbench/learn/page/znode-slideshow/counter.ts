/**
 * Two clients add 1 to a counter, each with a loop of `getData` and a `setData` that names the version that
 * it has read (ZooKeeper §2.2). A version here is the znode's `dataVersion`.
 */
import type { SlideshowFrame } from '../slideshow/frame.ts'
import { ScriptedEnsemble, type ScriptedEnsembleReply, ZK_REQUESTS } from './scripted-ensemble.ts'

export function znodeCounterSlideshow(): readonly SlideshowFrame[] {
  const ensemble = new ScriptedEnsemble({
    members: ['Z1', 'Z2'],
    clients: ['Ann', 'Bob'],
    showsVersions: true,
  })
  const applyAll = () => {
    ensemble.apply('Z1')
    ensemble.apply('Z2')
  }
  const read = (client: string): ScriptedEnsembleReply | undefined => {
    ensemble.send(client, ZK_REQUESTS.get('/n'))
    return ensemble.takeReplies(client).at(-1)
  }
  const addOne = (client: string, reply: ScriptedEnsembleReply | undefined) => {
    if (reply?.response?.type !== 'getData') throw new Error(`${client} has not read /n`)
    const { data, stat } = reply.response
    const value = Number(new TextDecoder().decode(data ?? undefined))
    ensemble.send(client, ZK_REQUESTS.set('/n', String(value + 1), stat.version))
    applyAll()
    ensemble.note(client, [ensemble.takeReplies(client).at(-1)?.isError ? 'starts again' : 'done'])
  }
  ensemble.send('Ann', ZK_REQUESTS.create('/n', '10'))
  applyAll()
  ensemble.forgetArrows()
  ensemble.draw('Ann and Bob each want to add 1 to the counter /n, which is 10.')

  const annRead = read('Ann')
  const bobRead = read('Bob')
  ensemble.draw('Both read 10, together with the version, which counts the changes of the znode.')

  addOne('Ann', annRead)
  ensemble.draw('Ann writes 11 on the condition that the version is still 0, and she succeeds.', {
    cites: 'ZooKeeper §2.2',
  })

  addOne('Bob', bobRead)
  ensemble.draw('Bob tries the same, but the version is now 1, so his write is refused.', { tone: 'bad' })

  const bobSecondRead = read('Bob')
  ensemble.draw('Bob starts again, and reads 11 with version 1.')

  addOne('Bob', bobSecondRead)
  ensemble.draw('This time his write succeeds: /n is 12, and no addition was lost.', { tone: 'good' })
  return ensemble.frames
}
