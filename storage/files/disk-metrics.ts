import { defineGauge, type MetricFamily } from '../../runtime/metrics/metric-page.ts'
import type { DiskSpace } from './disk-space.ts'

/**
 * Defines the gauges for the disk of a process.
 * @param diskOf - reads the disk from the process's metrics view. It returns null if the disk is unknown.
 */
export const diskSpaceMetrics = <View>(
  diskOf: (view: View) => DiskSpace | null,
): readonly MetricFamily<View>[] => [
  defineGauge(
    'catenary_disk_free_bytes',
    'Free space for this process on the disk of the data directory',
    (view) => diskOf(view)?.freeBytes ?? null,
  ),
  defineGauge('catenary_disk_full', '1 while there is less free space than the reserve', (view) => {
    const disk = diskOf(view)
    return disk === null ? null : Number(disk.freeBytes < disk.reserveBytes)
  }),
]
