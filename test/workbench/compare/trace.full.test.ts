/** Runs `catenary compare` on generated traces, and checks the estimate, the simulator and real processes. */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { readExperimentInputs } from '../../../cli/compare/experiment-inputs.ts'
import { buildExperiment } from '../../../workbench/compare/description/experiment.ts'
import { predictMetricByFormula } from '../../../workbench/compare/formulas/formulas.ts'
import { adviseOnEstimate } from '../../../workbench/compare/report/estimate-advice.ts'
import { drawZipfRank } from '../../../workbench/compare/workload/zipfian.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { catenary } from '../../cli/run-catenary.ts'
import { simulatedSlices } from '../../support/simulated-slices.ts'

const directory = mkdtempSync(join(tmpdir(), 'catenary-trace-'))
afterAll(() => rmSync(directory, { recursive: true }))

const regions = ['us-east-1', 'eu-west-1', 'ap-northeast-1']

/** Writes a trace of 50 clients with a skew of 1.2, in which `writtenKey` may move the writes to other keys. */
function generate({ seconds, rate, reads, writtenKey = (rank) => rank }) {
  const rng = new Rng(1)
  const lines = Array.from({ length: seconds * rate }, (_, i) => {
    const rank = drawZipfRank(rng, { count: 10_000, skew: 1.2 })
    const request = rng.chance(reads / 100) ? `get,secret-${rank}` : `set,secret-${writtenKey(rank)}`
    return `${((i + rng.fraction()) / rate).toFixed(6)},${request},secret-client-${rng.below(50)}`
  })
  const path = join(directory, 'trace.csv')
  writeFileSync(path, ['time,operation,key,client', ...lines].join('\n'))
  return path
}

const meansOf = ({ contenders, points }) =>
  contenders.map((one) => predictMetricByFormula(one, points[0], 'mean'))

test.each([1, 10])('a generated trace at speed %i gives the estimate of its flags', async (speed) => {
  const description = { regions, speed, trace: generate({ seconds: 200, rate: 1000, reads: 95 }) }
  const inputs = await readExperimentInputs(description, { isEstimateOnly: true })
  const experiments = [
    buildExperiment(description, inputs),
    buildExperiment({ regions, reads: 95, skew: 1.2, rate: 1000 * speed }),
  ]
  const [ofTrace, ofFlags] = experiments.map(meansOf)
  for (const [i, meanUs] of ofTrace.entries()) expect(Math.abs(meanUs / ofFlags[i] - 1)).toBeLessThan(0.03)
  expect(inputs.trace.summary.skew).toBeCloseTo(1.2, 1)
  const [choiceOfTrace, choiceOfFlags] = experiments.map(
    ({ contenders, cases }) => adviseOnEstimate(contenders, cases[0])[0],
  )
  expect(choiceOfTrace).toBe(choiceOfFlags)
})

test.each([
  ['are written', (rank) => rank],
  ['are never written', (rank) => rank + 1000],
])('if the hot keys %s, the simulated mean is within 15 %% of the estimate', async (_, writtenKey) => {
  const description = {
    regions,
    shares: ['eu-west-1=60'],
    trace: generate({ seconds: 6, rate: 500, reads: 90, writtenKey }),
  }
  const inputs = await readExperimentInputs(description, { isEstimateOnly: false })
  const experiment = buildExperiment(description, inputs)
  const simulated = await simulatedSlices(description, { inputs })
  for (const [i, meanUs] of meansOf(experiment).entries()) {
    const { all, errors } = simulated.of(experiment.contenders[i].name)
    expect({ count: all.count, errors }).toEqual({ count: 3000, errors: 0 })
    expect.soft(Math.abs(meanUs / all.meanUs - 1), experiment.contenders[i].name).toBeLessThan(0.15)
  }
})

test('jitter on the way to one replica slows the writes of a chain, and not those of a quorum', async () => {
  const writesOf = async (link) => {
    const description = {
      protocols: ['craq', 'raft-lease'],
      rate: 200,
      reads: 0,
      records: 100,
      delay: 10,
      link: [link],
    }
    const simulated = await simulatedSlices(description)
    return ['craq', 'raft-lease'].map((name) => simulated.of(name).writes.p99Us)
  }
  const [[craq, raft], [craqWithJitter, raftWithJitter]] = [
    await writesOf('n3=20ms'),
    await writesOf('n3=20ms+-15ms'),
  ]
  expect(craqWithJitter - craq).toBeGreaterThan(10_000)
  expect(Math.abs(raftWithJitter - raft)).toBeLessThan(1000)
})

test.each([[['--estimate']], [['--simulate', '--starts', '1']], [['--starts', '1', '--warm-up', '0']]])(
  'with %j, the report begins with the trace, has a chart of the latencies, and names no key',
  async (flags) => {
    const out = mkdtempSync(join(directory, 'out-'))
    const latencies = join(directory, 'latencies.csv')
    writeFileSync(latencies, 'a,b,10\na,c,20\nb,c,24\n')
    const trace = generate({ seconds: 2, rate: 300, reads: 80 })
    const words = [
      '--protocols',
      'craq,raft-lease',
      '--trace',
      trace,
      '--latencies',
      latencies,
      '--link',
      'c=+-2ms',
    ]
    const { status, stdout, stderr } = await catenary(['compare', ...flags, ...words, '--out', out])
    expect(status, stderr).toBe(0)
    expect(stdout).toMatch(/^The trace has 600 requests/)
    expect(stdout).toMatch(/By the formulas, .* would (not )?clearly beat/)
    const files = Object.fromEntries(
      readdirSync(out).map((name) => [name, readFileSync(join(out, name), 'utf8')]),
    )
    expect(JSON.stringify([stdout, files])).not.toContain('secret')
    if (flags.includes('--estimate'))
      return expect(files['experiment-estimate.svg']).toContain('ESTIMATED distribution')

    expect(files['experiment-latencies.svg']).toContain('percentile')
    const { slices } = JSON.parse(files['experiment.results.json'])
    expect(slices.map(({ all }) => all.count)).toEqual([600, 600, 600])
    // The results are enough to make the report again.
    rmSync(trace)
    rmSync(latencies)
    expect(
      (await catenary(['compare', '--redraw', join(out, 'experiment.results.json'), '--out', out])).status,
    ).toBe(0)
    expect(readFileSync(join(out, 'experiment.md'), 'utf8')).toBe(files['experiment.md'])
  },
)
