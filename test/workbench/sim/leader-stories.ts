/**
 * Short, deterministic runs in which the leader of the coordinators is in trouble. Some mutants of
 * workbench/sim/broken must fail them.
 */
import assert from 'node:assert/strict'
import { Ensemble } from './ensemble.ts'

export const LEADER_STORIES: Readonly<Record<string, () => Promise<void>>> = {
  'a leader with too little CPU time transfers its leadership': async () => {
    const ensemble = new Ensemble(1)
    const leader = await ensemble.elected()
    // Its heartbeats are just frequent enough to prevent an election.
    ensemble.processOf(leader).throttle(10, 300)
    await ensemble.runForSeconds(2)
    assert.equal(ensemble.leader(), leader)
    await ensemble.runForSeconds(4)
    assert.notEqual(await ensemble.elected(), leader)
    assert.deepEqual(ensemble.bugs, [])
  },

  'a watch still fires after its client has lost the connection': async () => {
    const ensemble = new Ensemble(1)
    const leader = await ensemble.elected()
    const session = ensemble.session('watcher', { at: [leader] })
    let eventCount = 0
    await session.ask((client) => client.exists('/watched', { watch: () => eventCount++ }))
    ensemble.processOf(leader).crash()
    ensemble.at(leader).start()
    await ensemble.runForSeconds(3)
    await session.ask((client) => client.create('/watched', ''))
    assert.equal(eventCount, 1, 'the watch must fire exactly once')
    assert.deepEqual(ensemble.bugs, [])
  },

  'a leader that is cut off from the others answers no sync': async () => {
    const ensemble = new Ensemble(1)
    const leader = await ensemble.elected()
    const session = ensemble.session('reader', { at: [leader] })
    await session.ask((client) => client.sync('/'))
    for (const other of ensemble.members) if (other !== leader) ensemble.network.cut(leader, other)
    await assert.rejects(session.ask((client) => client.sync('/')))
    assert.deepEqual(ensemble.bugs, [])
  },
}
