/** Overloads three replicas on narrow links. They must go on working at the speed of those links. */
import { describe, expect, test } from 'vitest'
import { NARROW_NETWORKS, startNarrowCluster } from './narrow-link-stories.ts'

const VALUE = new Uint8Array(50_000)

describe.each(['craq', 'raft', 'primary-backup', 'abd', 'hermes'])('%s', (protocol) => {
  test.each(Object.entries(NARROW_NETWORKS))(
    'with a limit on %s, a tenfold overload leaves more than 90 percent of the throughput',
    async (_, network) => {
      const { testbed, outcomes, write } = await startNarrowCluster(protocol, network)
      const measureWriteRate = async ({ seconds }: { seconds: number }) => {
        const before = outcomes.written
        await testbed.pass(seconds * 1000)
        return (outcomes.written - before) / seconds
      }
      // First measure the capacity, with eight writers that each wait for their answer.
      let isMeasuringCapacity = true
      const keepWriting = () => {
        if (isMeasuringCapacity) write(VALUE, keepWriting)
      }
      for (let writer = 0; writer < 8; writer++) keepWriting()
      await testbed.pass(1_000) // to warm up
      const capacity = await measureWriteRate({ seconds: 4 })
      // A link of 8 Mbit/s carries 20 values a second, or 10 if a server sends each to two others.
      expect(capacity).toBeGreaterThan(9)

      // Then send ten times as many writes, without waiting for answers.
      isMeasuringCapacity = false
      const intervalUs = 1e6 / (10 * capacity)
      const keepOverloading = () => {
        write(VALUE)
        testbed.cluster.scheduler.after(intervalUs, keepOverloading)
      }
      keepOverloading()
      // A write times out after 10 s. Measure from 8 s to 18 s, when timeouts would lower the rate.
      await testbed.pass(8_000)
      expect(await measureWriteRate({ seconds: 10 })).toBeGreaterThan(0.9 * capacity)
      // A write may be refused, but none may end with an unknown outcome.
      expect(outcomes.errors.filter(({ outcome }) => outcome !== 'definite')).toEqual([])
    },
  )
})
