// The Node.js clients of drivers.sh. Each setting has the form "name: number".
const { setTimeout: pause } = require('node:timers/promises');

const [driver, host, portText, ...pairs] = process.argv.slice(2);
const port = Number(portText);
const settings = Object.fromEntries(pairs.map((pair) => pair.split(': ')).map(([name, value]) => [name, Number(value)]));
const password = 'bench';
const insert = 'INSERT INTO writes VALUES (1)';
const report = (err) => console.error(err.message);

// Each driver returns a function that writes once.
const drivers = {
  'node-postgres'() {
    const { Pool } = require('pg');
    const pool = new Pool({ host, port, user: 'postgres', password, ...settings });
    pool.on('error', report);
    return () => pool.query(insert);
  },

  mysql2() {
    const { timeout, ...poolSettings } = settings;
    const pool = require('mysql2/promise').createPool({ host, port, user: 'app', password, database: 'app', ...poolSettings });
    return async () => {
      const connection = await pool.getConnection();
      try {
        await connection.query({ sql: insert, timeout });
      } catch (err) {
        if (err.code === 'PROTOCOL_SEQUENCE_TIMEOUT') connection.destroy();
        throw err;
      } finally {
        connection.release();
      }
    };
  },

  ioredis() {
    const Redis = require('ioredis');
    const redis = new Redis({ host, port, password, ...settings });
    redis.on('error', report);
    return () => redis.incr('writes');
  },
};

async function main() {
  const write = drivers[driver]();
  for (;;) {
    await write().then(() => console.log('committed'), report);
    await pause(100);
  }
}

main();
