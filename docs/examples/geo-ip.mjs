// @ts-check
// Finds the country of an IPv4 address in this process's memory. No answer is stale, and none comes from a
// table that is half replaced. The login needs the grant read+cache:{geo}:.
//
// The table has the rows `from,to,country`, with addresses as numbers, and no header. This command loads it.
// Run it again for each new file, with --atomic if a large change should fail rather than show a mixture:
//
//   catenary import ranges.csv --columns from,to,country --key from:10 --prefix '{geo}:' --replace --lock 'lock:{geo}'
//   node geo-ip.mjs 1.1.1.1
//
// To try it, use asn-country-ipv4-num.csv from the npm package @ip-location-db/asn-country (CC0), which is made
// from the statistics of the Number Resource Organization (nro.net, CC BY 4.0). That package has known errors,
// and is no longer updated. Current files are at https://github.com/sapics/ip-location-db.
import { isIPv4 } from 'node:net'
import { connect } from 'catenary'

/** @typedef {{ from: string, to: string, country: string }} Range */

/** @param {import('catenary').Client} client */
export async function openGeoIp(client) {
  /** @type {import('catenary').View<Range>} */
  const view = client.view('{geo}:')
  const ranges = await view.mirror()

  /** @param {string} address */
  function countryOf(address) {
    if (!isIPv4(address)) throw new RangeError(`${JSON.stringify(address)} is not an IPv4 address`)
    const number = address.split('.').reduce((sum, part) => sum * 256 + Number(part), 0)
    const [, range] = ranges.peekAtOrBefore(String(number).padStart(10, '0')) ?? []
    return range !== undefined && number <= Number(range.to) ? range.country : null
  }

  return {
    /**
     * Returns the country of each address, or null. All come from one version of the table, because nothing is
     * awaited between them.
     * @param {readonly string[]} addresses
     */
    async countriesOf(addresses) {
      await ranges.sync()
      return addresses.map(countryOf)
    },
  }
}

if (import.meta.main) {
  await using client = await connect()
  const geoIp = await openGeoIp(client)
  for (const country of await geoIp.countriesOf(process.argv.slice(2))) console.log(country ?? 'unknown')
}
