// The partners' API of the ticket shop. It logs only what Express logs by default.
const express = require('express');
const { Pool } = require('pg');

const pool = new Pool({ connectionString: process.env.DATABASE_URL, max: 3, idleTimeoutMillis: 0 });
pool.on('error', (error) => console.error('idle connection closed:', error.message));

const app = express();
app.get('/', (request, response) => response.json({ name: 'Tickets API' }));
app.get('/v1/events/:id', (request, response, next) => {
  pool.query('select name, price from events where id = $1', [request.params.id])
    .then((result) => response.json({ name: result.rows[0].name }))
    .catch(next);
});
app.listen(3000, '127.0.0.1');
