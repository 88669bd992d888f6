import { expect, test } from 'vitest'
import { replayScenario, scenarioFiles } from '../support/scenario-file.ts'
import { ScenarioWorld } from '../support/scenario-world.ts'

const CORE = scenarioFiles('test/chain/scenarios/core')
const EXTENSIONS = scenarioFiles('test/chain/scenarios/extensions')

// `REWRITE=1 npx vitest run test/chain/scenarios.test.ts` writes the current behaviour into the scenario
// files. Review the diff like code.
for (const file of [...CORE, ...EXTENSIONS]) {
  test(file.title, () => {
    const actual = replayScenario(file, new ScenarioWorld())
    if (process.env['REWRITE'] === '1') file.write(actual)
    else expect(actual).toBe(file.text)
  })
}
