/**
 * Joins from a member whose damage nobody has met yet. Random runs seldom bring the two together.
 * damage.test.ts runs these stories, and the mutants of sim/broken/damage-rules.ts must fail them.
 */
import assert from 'node:assert/strict'
import { ScenarioWorld } from '../support/scenario-world.ts'

/** Lets n3 join by a snapshot from n2, whose row `a` is damaged. @returns what the servers say meanwhile. */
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

function expectOnlySenderDamaged(said: string): void {
  assert.ok(!said.includes('n3 reports synced'), 'n3 has caught up without a sound copy of the row')
  assert.ok(said.includes('n2 is damaged') && !said.includes('n3 is damaged'), said)
}

export const DAMAGE_STORIES: Readonly<Record<string, () => Promise<void>>> = {
  'DamageStaysLocal: a join does not copy a damaged row': async () =>
    expectOnlySenderDamaged(joinFromDamagedTail('item')),
  'a join that lacks a row does not end, and its sender is found damaged': async () =>
    expectOnlySenderDamaged(joinFromDamagedTail('skipped')),
}
