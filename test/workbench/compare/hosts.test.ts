/** Tests the checks before a comparison: of the machines that `--host` names, and of their free cores. */
import { describe, expect, test } from 'vitest'
import type { ExperimentDescription } from '../../../workbench/compare/description/description.ts'
import { buildExperiment } from '../../../workbench/compare/description/experiment.ts'
import { checkExperimentFitsHosts, parseRemoteHosts } from '../../../workbench/compare/hosts/hosts.ts'
import { warningsOfBusyMachine, warningsOfSharedCores } from '../../../workbench/compare/measure/warnings.ts'

const HOSTS = parseRemoteHosts(['10.0.0.1=ssh -o A=b m1', 'm2.example=ssh m2', '[fd00::3]=ip netns exec n3'])

test('a host is an address and a command prefix', () => {
  expect(HOSTS).toEqual([
    { address: '10.0.0.1', prefix: 'ssh -o A=b m1' },
    { address: 'm2.example', prefix: 'ssh m2' },
    { address: 'fd00::3', prefix: 'ip netns exec n3' },
  ])
})

test('a malformed or repeated host is refused', () => {
  for (const text of ['10.0.0.1', '10.0.0.1=', '=ssh m1', 'ssh -o A=b m1'])
    expect(() => parseRemoteHosts([text])).toThrow('ADDRESS=COMMAND')
  expect(() => parseRemoteHosts(['a=ssh a', 'a=ssh b'])).toThrow('a is named twice')
})

const CANNOT_CHANGE = 'with --host, the machines and links cannot be changed'

test.each<[ExperimentDescription, string]>([
  [{ replicas: '3,5' }, 'each of the 5 replicas needs a host, but 3 are given'],
  [{ cases: [{ name: 'far', delay: 1 }] }, `delay: ${CANNOT_CHANGE}`],
  [{ cpu: 10 }, `cpu: ${CANNOT_CHANGE}`],
  [{ bandwidth: 10 }, `bandwidth: ${CANNOT_CHANGE}`],
  [{ link: ['n1=1ms'] }, `link: ${CANNOT_CHANGE}`],
  [{ disk: ['n1=1ms'] }, `disk: ${CANNOT_CHANGE}`],
  [{ slow: ['n1=2x'] }, `slow: ${CANNOT_CHANGE}`],
  [{ simulate: true }, 'simulate: a simulation runs here'],
  [{ protocols: ['craq', 'etcd'] }, 'etcd cannot be started'],
  [{ protocols: ['catenary-nats'] }, 'catenary-nats cannot be started'],
])('on other machines, %j is refused', (description, message) => {
  expect(() => checkExperimentFitsHosts(buildExperiment(description), HOSTS)).toThrow(message)
})

test('one busy core gets a warning on a machine with 2 cores, but not on one with 16', () => {
  expect(warningsOfBusyMachine({ name: 'm1', cores: 2, busyCores: 1 })).toEqual([
    expect.stringContaining('1.0 of the 2 cores of m1'),
  ])
  expect(warningsOfBusyMachine({ name: 'm1', cores: 16, busyCores: 1 })).toEqual([])
})

// The load generator needs one core. Each of the three replicas needs one too, or `cpu` percent of one.
describe('the warning about too few cores', () => {
  const warningsFor = (description: ExperimentDescription, { cores }: { cores: number }) =>
    warningsOfSharedCores(buildExperiment(description), cores)
  const WARNING = expect.stringContaining('may need more than the 2 cores')

  test('is given unless each process has a core', () => {
    expect(warningsFor({}, { cores: 2 })).toEqual([WARNING])
    expect(warningsFor({}, { cores: 4 })).toEqual([])
  })

  test('counts the CPU quotas of the replicas', () => {
    expect(warningsFor({ cpu: 30 }, { cores: 2 })).toEqual([])
    expect(warningsFor({ cpu: 40 }, { cores: 2 })).toEqual([WARNING])
  })

  test('is not given if narrow links limit the load', () => {
    expect(warningsFor({ bandwidth: 8 }, { cores: 2 })).toEqual([])
  })
})
