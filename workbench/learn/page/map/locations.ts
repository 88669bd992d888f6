import { REGION_LOCATIONS } from '../../../compare/description/regions.ts'

/** Replaces each name of a region in a text by its location. */
export const withLocations = (text: string): string =>
  text.replace(/[a-z]+-[a-z]+-\d/g, (region) => REGION_LOCATIONS[region] ?? region)
