// SPDX-License-Identifier: Apache-2.0
// usage: node dashboard.cjs DASHBOARD SITES ROWS
// Prints the colours and texts that Grafana's library gives the panels of DASHBOARD without data, and the table of SITES
// for ROWS, which has the result of each query for each site. dashboard.py checks them.
const { window } = new (require('jsdom').JSDOM)('', { url: 'http://localhost/' });
for (const key of ['window', 'document', 'localStorage', 'HTMLElement', 'Element', 'Node'])
  Object.defineProperty(globalThis, key, { value: window[key], configurable: true });
const grafana = require('@grafana/data'), { firstValueFrom, of } = require('rxjs');
const theme = grafana.createTheme(), [dashboard, sites, rows] = process.argv.slice(2);

function describe({ color, text }) {
  const names = ['gray', 'green', 'yellow', 'orange', 'red', 'dark-red', 'blue', 'text'];
  return `${names.find(name => theme.visualization.getColorByName(name) === color) ?? color}: ${text}`;
}

function withoutData({ title, fieldConfig }) {
  const [{ display }] = grafana.getFieldDisplayValues({
    data: [], fieldConfig, reduceOptions: { calcs: ['lastNotNull'] }, replaceVariables: text => text, theme });
  return [title, describe(display)];
}

// The frames are those that the Prometheus data source returns for the format "table".
async function table({ targets, transformations, fieldConfig }, results) {
  let frames = targets.map(({ refId }, i) => grafana.toDataFrame({ refId, fields: [
    { name: 'Time', type: 'time', values: Object.keys(results).map(() => i) },
    { name: 'cluster', type: 'string', values: Object.keys(results) },
    { name: `Value #${refId}`, type: 'number', values: Object.values(results).map(row => Number(row[i])) }] }));
  for (const { id, options } of transformations) {
    const transformer = Object.values(grafana.standardTransformers).find(other => other.id === id);
    frames = await firstValueFrom(of(frames).pipe(transformer.operator(options, { interpolate: text => text })));
  }
  return frames.flatMap(frame => frame.fields.map(field => {
    const name = grafana.getFieldDisplayName(field, frame), config = { ...fieldConfig.defaults };
    for (const { id, value } of fieldConfig.overrides.find(({ matcher }) => matcher.options === name)?.properties ?? [])
      config[id] = value;
    const display = grafana.getDisplayProcessor({ field: { ...field, config }, theme });
    return [name, field.values.map(value => describe(display(value)))];
  }));
}

table(require(sites).panels[0], JSON.parse(rows)).then(columns => {
  const tiles = require(dashboard).panels.filter(({ type }) => type === 'stat' || type === 'bargauge');
  console.log(JSON.stringify({ empty: Object.fromEntries(tiles.map(withoutData)), table: Object.fromEntries(columns) }));
  process.exit(0);
});
