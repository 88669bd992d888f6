/**
 * The mean ping times between 19 regions of Amazon Web Services on 2020-06-05. They were published with
 * Fantoch (github.com/vitorenesduarte/fantoch, `latency_aws/2020_06_05`). See NOTICE for the licence.
 */
import { ExperimentError } from './experiment-error.ts'

/** Round trips in milliseconds. The columns are the regions in the same order as the rows. */
const ROUND_TRIPS_MS: Readonly<Record<string, readonly number[]>> = {
  'af-south-1': [
    0.1, 382.9, 382.9, 291.6, 357.4, 412.9, 223.9, 199.2, 165.7, 190.4, 150.6, 142.5, 147.5, 279.3, 329.3,
    215.5, 225.7, 275.8, 271.8,
  ],
  'ap-east-1': [
    382.9, 0.1, 51.2, 98.2, 35, 127.6, 202.4, 202.6, 230.6, 193.2, 220.4, 211, 199.6, 126.6, 315.1, 213.2,
    204.3, 154.9, 144.7,
  ],
  'ap-northeast-1': [
    382.9, 51.2, 0.1, 136.7, 77, 104.1, 154.8, 243.9, 265.3, 233.1, 204.4, 209.2, 243.6, 171, 267.9, 152.4,
    155.5, 111.7, 100.9,
  ],
  'ap-south-1': [
    291.6, 98.2, 136.7, 0.1, 63.1, 143.3, 196.6, 111.5, 131.1, 101.8, 118.2, 113.4, 106.8, 34.7, 299.4, 181.8,
    189.4, 231.1, 223.2,
  ],
  'ap-southeast-1': [
    357.4, 35, 77, 63.1, 0.2, 90.5, 221.3, 178, 195.5, 159.3, 186.6, 170.3, 170.9, 91.2, 338.1, 235.8, 220.1,
    181.3, 162.7,
  ],
  'ap-southeast-2': [
    412.9, 127.6, 104.1, 143.3, 90.5, 0.1, 195.7, 281.9, 294.8, 288, 253.7, 273.8, 272.6, 177.4, 308.8, 198,
    187.9, 137.1, 138.5,
  ],
  'ca-central-1': [
    223.9, 202.4, 154.7, 196.6, 221.3, 195.7, 0.1, 99.5, 114.2, 107.7, 72.4, 88.9, 92.1, 207.3, 123.9, 15.1,
    24.1, 78.4, 66,
  ],
  'eu-central-1': [
    199.2, 202.6, 243.9, 111.5, 178, 281.9, 99.5, 0.1, 20, 9.6, 23.8, 14.7, 8.9, 122, 203.1, 85.6, 96.1,
    145.6, 157.6,
  ],
  'eu-north-1': [
    165.7, 230.6, 265.3, 131.1, 195.5, 294.8, 114.2, 20, 0.1, 29.9, 35.6, 26.7, 28.2, 142.5, 217.2, 105,
    113.2, 162.9, 157.1,
  ],
  'eu-south-1': [
    190.4, 193.2, 233.1, 101.8, 159.3, 288, 107.7, 9.6, 29.9, 0.1, 31.7, 23.9, 17.2, 129.2, 211.6, 94.1,
    103.5, 153.2, 171.5,
  ],
  'eu-west-1': [
    150.6, 220.4, 204.4, 118.3, 186.6, 253.7, 72.4, 23.8, 35.6, 31.6, 0.1, 10.5, 16.8, 132, 183.6, 70.5, 84.8,
    141.1, 127.3,
  ],
  'eu-west-2': [
    142.5, 211, 209.2, 113.4, 170.3, 273.8, 88.9, 14.7, 26.7, 23.9, 10.5, 0.1, 7.8, 122.8, 194.2, 76.5, 85.8,
    136.6, 145.2,
  ],
  'eu-west-3': [
    147.5, 199.6, 243.6, 106.8, 170.9, 272.6, 92.1, 8.9, 28.2, 17.2, 16.8, 7.8, 0.1, 116.6, 195.9, 78.2, 88.1,
    137.7, 150.3,
  ],
  'me-south-1': [
    279.3, 126.6, 171, 34.7, 91.2, 177.4, 207.3, 122, 142.5, 129.2, 132, 122.8, 116.6, 0.1, 311, 193.3, 203.3,
    252.6, 260,
  ],
  'sa-east-1': [
    329.3, 315.1, 267.9, 299.4, 338.1, 308.8, 123.9, 203.1, 217.2, 211.6, 183.6, 194.2, 195.9, 311.1, 0.2,
    113, 124.7, 190.2, 180.3,
  ],
  'us-east-1': [
    215.5, 213.2, 152.4, 181.8, 235.8, 198, 15.1, 85.6, 105, 94.1, 70.5, 76.5, 78.2, 193.3, 113, 0.3, 10.5,
    59.9, 72.5,
  ],
  'us-east-2': [
    225.7, 204.3, 155.5, 189.4, 220.2, 187.9, 24.1, 96.1, 113.2, 103.5, 84.8, 85.8, 88.1, 203.3, 124.7, 10.6,
    0.1, 50.6, 48.6,
  ],
  'us-west-1': [
    275.8, 154.9, 111.7, 231.1, 181.3, 137.1, 78.4, 145.6, 162.9, 153.2, 141.2, 136.6, 137.7, 252.6, 190.2,
    59.9, 50.6, 0.1, 21.1,
  ],
  'us-west-2': [
    271.8, 144.7, 100.9, 223.2, 162.7, 138.5, 66, 157.5, 157.1, 171.5, 127.3, 145.2, 150.3, 260, 180.3, 72.5,
    48.5, 21.1, 0.3,
  ],
}

export const REGION_NAMES: readonly string[] = Object.keys(ROUND_TRIPS_MS)

/** The location of each region, for readers who do not know Amazon's names. */
export const REGION_LOCATIONS: Readonly<Record<string, string>> = {
  'af-south-1': 'Cape Town',
  'ap-east-1': 'Hong Kong',
  'ap-northeast-1': 'Tokyo',
  'ap-south-1': 'Mumbai',
  'ap-southeast-1': 'Singapore',
  'ap-southeast-2': 'Sydney',
  'ca-central-1': 'Montreal',
  'eu-central-1': 'Frankfurt',
  'eu-north-1': 'Stockholm',
  'eu-south-1': 'Milan',
  'eu-west-1': 'Ireland',
  'eu-west-2': 'London',
  'eu-west-3': 'Paris',
  'me-south-1': 'Bahrain',
  'sa-east-1': 'São Paulo',
  'us-east-1': 'Virginia',
  'us-east-2': 'Ohio',
  'us-west-1': 'California',
  'us-west-2': 'Oregon',
}

/**
 * Returns the time that a message takes from one region to another, which is half of their round trip.
 *
 * @throws {ExperimentError} a region is unknown.
 */
export function regionDelayMs({ from, to }: { readonly from: string; readonly to: string }): number {
  const unknown = [from, to].find((name) => !REGION_NAMES.includes(name))
  if (unknown !== undefined)
    throw new ExperimentError(
      `regions: "${unknown}" is not one of ${REGION_NAMES.join(', ')}; --latencies describes other places`,
    )
  return (ROUND_TRIPS_MS[from]?.[REGION_NAMES.indexOf(to)] ?? 0) / 2
}
