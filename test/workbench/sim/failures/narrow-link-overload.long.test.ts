import { describe, expect, test } from 'vitest'
import { NARROW_NETWORKS, narrowCluster } from './narrow-link-stories.ts'

const VALUE = new Uint8Array(50_000)

describe.each(['craq', 'raft', 'primary-backup', 'abd', 'hermes'])('%s', (protocol) => {
  test.each(Object.entries(NARROW_NETWORKS))(
    'at ten times the capacity of %s, 0.9 of it remains',
    async (_, network) => {
      const { testbed, outcomes, write } = await narrowCluster(protocol, network)
      const perSecond = async (seconds: number) => {
        const before = outcomes.written
        await testbed.pass(seconds * 1000)
        return (outcomes.written - before) / seconds
      }
      let isLight = true
      const keepWriting = () => void (isLight && write(VALUE, keepWriting))
      for (let writer = 0; writer < 8; writer++) keepWriting()
      await perSecond(1)
      const capacity = await perSecond(4)
      expect(capacity).toBeGreaterThan(9)

      isLight = false
      const offer = () => {
        write(VALUE)
        testbed.cluster.scheduler.after(1e6 / (10 * capacity), offer)
      }
      offer()
      // The first timeouts come after ten seconds.
      await perSecond(8)
      expect(await perSecond(10)).toBeGreaterThan(0.9 * capacity)
      expect(outcomes.errors.filter(({ outcome }) => outcome !== 'definite')).toEqual([])
    },
  )
})
