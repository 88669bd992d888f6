/**
 * Stories of two cases that random runs seldom reach: a server joins from a member whose damage is still
 * unnoticed, and a row is written while it is being repaired.
 * damage.test.ts runs these stories, and the mutants of workbench/sim/broken/damage-rules.ts must fail them.
 */
import assert from 'node:assert/strict'
import { ScenarioWorld } from '../support/scenario-world.ts'

/** Lets n3 join by a snapshot from n2, whose row `a` is damaged. @returns the transcript. */
function joinFromDamagedTail(kind: 'item' | 'skipped'): string {
  const world = new ScenarioWorld()
  const commands = [
    'cluster n1 n2 + n3 retainedBytesMax=1',
    'write n1 put a 1',
    'write n1 put b 2',
    'settle',
    `damage-row n2 ${kind} a`,
    'config n1 n2 joining n3',
    'tell',
    'settle',
    'tick 100',
    'settle',
  ]
  return commands.map((command) => world.run(command)).join('\n')
}

/** Runs commands in a chain that repairs single rows, and has the key `a`. @returns the transcript. */
function runWithRowRepair(...commands: string[]): string {
  const world = new ScenarioWorld()
  const start = ['cluster n1 n2 n3', 'finish-upgrade', 'tell', 'write n1 put a 1', 'settle']
  return [...start, ...commands].map((command) => world.run(command)).join('\n')
}

export const DAMAGE_STORIES: Readonly<Record<string, () => Promise<void>>> = {
  'DamageStaysLocal: a join does not copy a damaged row': async () =>
    assert.match(
      joinFromDamagedTail('item'),
      /n2 has a damaged row: a.*n2 has a repaired row: a.*n3 reports synced/s,
    ),
  'RepairMatchesLog: a late row does not undo a deletion': async () => {
    const deletion = ['write n1 delete a', 'sync n1', 'deliver n1 n2', 'sync n2', 'deliver n2 n3', 'sync n3']
    const rowRequest = ['damage-row n3 item a', 'read n3 a', 'deliver n3 n1']
    const transcript = runWithRowRepair(...rowRequest, ...deletion, 'settle', 'read n3 a as last')
    assert.match(transcript, /answers last \[none\]/)
  },
  'RepairMatchesLog: an early row waits until its position has committed': async () => {
    const write = ['write n1 put a 2', 'sync n1', 'deliver n1 n2', 'sync n2', 'deliver n2 n3', 'sync n3']
    // n1 asks n2, which does not answer in time, and then the tail, which has committed the new value.
    const rowRequest = [
      'damage-row n1 item a',
      'meet-row n1 a',
      'tick 300 n1',
      'deliver n1 n3',
      'deliver n3 n1',
    ]
    const transcript = runWithRowRepair(...write, ...rowRequest)
    assert.match(transcript, /row-reply epoch=2 row=a at=2 2@2/)
    assert.doesNotMatch(transcript, /repaired/)
  },
  'a join that lacks a row does not end, and its sender is found damaged': async () => {
    const transcript = joinFromDamagedTail('skipped')
    assert.ok(!transcript.includes('n3 reports synced'), 'n3 must not catch up without the row')
    assert.ok(transcript.includes('n2 is damaged') && !transcript.includes('n3 is damaged'), transcript)
  },
}
